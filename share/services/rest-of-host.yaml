# Every file of each host that no package and no other backup brings back. /usr/share/doc/cx/doc/whole-host.md explains it.
backup:
  rest_of_host: true
