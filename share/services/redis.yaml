# Redis of Debian. Copy this file to services/ of the settings, and add `hosts`.
unit: redis-server.service
user: redis
package: redis-server
primary: [/usr/share/cx/services/is-primary, redis]
checks:
  port: {tcp: "127.0.0.1:6379"}
  answer: {exec: [/usr/share/cx/services/check-redis]}   # it takes writes
backup:
  before: [/usr/share/cx/services/save-redis]   # Redis writes its data to disk first, unless it keeps none there
  paths: [/etc/redis, /var/lib/redis]
  verify: [redis-check-rdb, var/lib/redis/dump.rdb]   # in a drill: reads every key of the restored file
logs: [/var/log/redis/*.log]
