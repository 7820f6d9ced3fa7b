# Every file of each host that no package and no other backup brings back. whole-host.md of the manual explains it.
backup:
  rest_of_host: true
