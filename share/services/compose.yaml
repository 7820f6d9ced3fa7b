# A project of Docker Compose. `caxton service discover` fills this in; /usr/share/doc/cx/doc/compose.md explains it.
unit: compose-project@my-app.service
user: root
ready_within: 2m
checks:
  containers:   # the project, its directory, and the services that must have a container; the unit reads them here, too
    exec: [/usr/share/cx/services/compose, check, my-app, --directory=/srv/my-app, db, web]
    interval: 30s
backup:
  paths: [/srv/my-app, /var/lib/docker/volumes/my-app_uploads/_data]
  exclude: ["*.tmp"]
  stop: false   # true for a database that is saved as files
  needs: [/usr/share/cx/services/compose, needs, my-app]
  after_restore: [/usr/share/cx/services/compose, wait, my-app]
  streams:
    db.sql:
      save: [/usr/share/cx/services/compose, save, my-app, db, postgresql]
      load: [/usr/share/cx/services/compose, load, my-app, db, postgresql, --data=/var/lib/postgresql/data]
      drill: [/usr/share/cx/services/compose, drill, my-app, db, postgresql, --data=/var/lib/postgresql/data]
      drill_sandbox: false   # the scratch server is a container without a network
      unit: []
