# foreign-programs.pl ARCHITECTURE: reads paths, and prints each place with programs or libraries for that CPU, and after a tab how
# many. It reads 20 bytes of each file. The files may be a user's, so it opens no link and waits for no pipe.
use strict;
use warnings;
use Fcntl;

my $places_max = 20;
my %elf_machines = (amd64 => 62, arm64 => 183, armel => 40, armhf => 40, i386 => 3, ppc64el => 21, riscv64 => 243);
my $wanted = $elf_machines{$ARGV[0]} // -1;
my %counts;

# Gives the directory that a person builds anew as a whole.
sub find_place {
    my ($path) = @_;
    return $1 if $path =~ m{^(.*?/node_modules)/} or $path =~ m{^(.*?)/lib(?:64)?/python[0-9.]+/};
    return $1 if $path =~ m{^((?:/home/[^/]+|/usr/local|/var/[^/]+|/[^/]+)/[^/]+)/};
    return $path =~ s{/[^/]*$}{}r;
}

while (my $path = <STDIN>) {
    chomp $path;
    sysopen(my $file, $path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY) or next;
    my $header;
    next unless -f $file and (sysread($file, $header, 20) // 0) == 20;
    my ($magic, $machine) = unpack 'a4 x14 v', $header;
    $counts{find_place($path)}++ if $magic eq "\x7fELF" and $machine == $wanted;
}

my @places = sort keys %counts;
my $others = 0;
$others += $counts{$_} for @places[$places_max .. $#places];
print "$_\t$counts{$_}\n" for grep { defined } @places[0 .. $places_max - 1];
print "further directories\t$others\n" if $others;
