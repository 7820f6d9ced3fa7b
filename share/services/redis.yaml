# Redis of Debian. Copy this file to /etc/caxton/services/.
unit: redis-server.service
user: redis
package: redis-server
primary: [/usr/share/cx/services/is-primary, redis]
checks:
  port: {tcp: "127.0.0.1:6379"}
backup:
  paths: [/etc/redis, /var/lib/redis]   # Redis replaces its dump as a whole: a copy of it is always good
logs: [/var/log/redis/*.log]
