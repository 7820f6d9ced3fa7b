# MySQL 8.0 or 8.4. Copy this file to services/ of the settings, and add `hosts`.
unit: mysql.service
user: root                                              # to read /etc/mysql/debian.cnf; the scripts go on as mysql
ready_within: 2m
checks:
  sql: {exec: [/usr/share/cx/services/check-mysql]}     # answers, and has a free connection
backup:
  paths: [/etc/mysql]
  exclude: [/etc/mysql/debian-start]                    # a script that fits only its own version of the package
  needs: [/usr/share/cx/services/needs-mysql]
  streams:
    all.sql:                                            # all databases, with accounts, routines and events
      save: [/usr/share/cx/services/save-mysql]
      load: [/usr/share/cx/services/load-mysql]
      drill: [/usr/share/cx/services/drill-mysql]
      unit: [mysql.service]
logs: [/var/log/mysql/*.log]
