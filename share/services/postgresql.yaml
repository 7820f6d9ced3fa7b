# PostgreSQL of Debian, any version. Copy this file to services/ of the settings, and add `hosts`.
unit: postgresql.service
user: postgres
ready_within: 2m
primary: [/usr/share/cx/services/is-primary, postgresql]   # the copy that takes writes
checks:
  sql: {exec: [/usr/share/cx/services/check-postgresql]}   # answers a query
backup:
  paths: [/etc/postgresql]
  streams:                                                 # all databases, with their roles
    all.sql: {save: [pg_dumpall, --clean, --if-exists], load: [/usr/share/cx/services/load-postgresql]}
  # In a drill: the dump is whole, up to its last line. It is not loaded. A standby has no dump.
  verify: [sh, -c, "test ! -e all.sql || tail -n 9 all.sql | grep -q 'cluster dump complete'"]
logs: [/var/log/postgresql/*.log]
