# knock.pl: the packets of firewall/trial, with the perl that every Debian has. A knock is known by its source port, which outlasts NAT.
#
#   send FIRST NETWORK4 NETWORK6   sends a packet for each line `PORT/PROTOCOL FAMILY ADDRESS` of stdin, and numbers them from FIRST on
#   listen                         prints the number of each knock that arrives, at whatever port. It writes a line to the file
#                                  descriptor 4 when it is ready, and ends after SIGTERM, once nothing more comes
use strict;
use warnings;
use Socket qw(:DEFAULT inet_pton pack_sockaddr_in6 IPPROTO_IP IPPROTO_TCP IPPROTO_UDP SOCK_NONBLOCK);
use constant {PORT_BASE => 10000, IP_FREEBIND => 15, SO_RCVBUFFORCE => 33, QUIET_SECONDS => 0.1};

# Gives each knock an address of its own, since a firewall may ban one that tries many ports.
sub send_knocks {
    my ($number, $network4, $network6) = @_;
    while (<STDIN>) {
        my ($port, $protocol, $family, $address) = split m{[/\s]};
        my ($domain, $pack, $network) = $family eq "IPv6" ? (AF_INET6, \&pack_sockaddr_in6, $network6) : (AF_INET, \&pack_sockaddr_in, $network4);
        my $source = substr(inet_pton($domain, $network), 0, -2) . pack("n", $number);
        my $target = $pack->($port, inet_pton($domain, $address));
        die "too many ports\n" if PORT_BASE + $number > 65535;
        socket(my $socket, $domain, ($protocol eq "tcp" ? SOCK_STREAM : SOCK_DGRAM) | SOCK_NONBLOCK, 0) or die "socket: $!\n";
        setsockopt($socket, IPPROTO_IP, IP_FREEBIND, 1) && bind($socket, $pack->(PORT_BASE + $number++, $source)) or die "bind: $!\n";
        connect($socket, $target) or $!{EINPROGRESS} or $!{ECONNREFUSED} or die "connect: $!\n";
        $protocol eq "tcp" or send($socket, "knock" x 8, 0) or die "send: $!\n";
    }
}

# A raw socket gets each packet that the firewall has let in. Only that of IPv4 has the IP header.
sub print_arrivals {
    my ($is_ending, $all, @listeners) = (0, "");
    local $SIG{TERM} = sub { $is_ending = 1 };
    local $| = 1;
    for my $domain (AF_INET, AF_INET6) {
        for my $protocol (IPPROTO_TCP, IPPROTO_UDP) {
            socket(my $socket, $domain, SOCK_RAW | SOCK_NONBLOCK, $protocol) or next; # the trial notices if it needs this one
            setsockopt($socket, SOL_SOCKET, SO_RCVBUFFORCE, 1 << 26) or setsockopt($socket, SOL_SOCKET, SO_RCVBUF, 1 << 26);
            vec($all, fileno $socket, 1) = 1;
            push @listeners, [$socket, $domain];
        }
    }
    open(my $ready, ">&=", 4) or die "file descriptor 4: $!\n";
    print $ready "ready\n";
    close $ready;
    while (1) {
        my $was_ending = $is_ending;
        last if select(my $readable = $all, undef, undef, QUIET_SECONDS) == 0 && $was_ending;
        for (@listeners) {
            my ($socket, $domain) = @$_;
            while (defined recv($socket, my $packet, 128, 0)) {
                print unpack("n", substr($packet, $domain == AF_INET ? 4 * (ord($packet) & 15) : 0)) - PORT_BASE, "\n";
            }
        }
    }
}

shift eq "send" ? send_knocks(@ARGV) : print_arrivals();
