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
logs: [/var/log/postgresql/*.log]
