# MariaDB of Debian. Copy this file to services/ of the settings, and add `hosts`.
unit: mariadb.service
user: mysql
package: mariadb-server
ready_within: 2m
checks:
  sql: {exec: [/usr/share/cx/services/check-mariadb]}   # answers, and has a free connection
backup:
  paths: [/etc/mysql]
  exclude: [/etc/mysql/debian-start]                    # a script that fits only its own version of the package
  needs: [/usr/share/cx/services/needs-mariadb]
  streams:
    all.sql:                                            # all databases, with accounts, routines and events
      save: [/usr/share/cx/services/save-mariadb]
      load: [/usr/share/cx/services/load-mariadb]
      drill: [/usr/share/cx/services/drill-mariadb]
      user: root                                        # to make a lost data directory anew; the rest runs as mysql
      unit: [mariadb.service]
logs: [/var/log/mysql/*.log]
