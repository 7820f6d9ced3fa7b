# The keys that 0.4.0 added. Nothing is ever run with this file.
unit: wiki
user: nobody
steps_by: admin
prepare: [/bin/true, prepare]
upgrade: [/bin/true, upgrade]
version: [/bin/echo, "1"]
migrate: [/bin/true, migrate]
checks:
  script: {exec: [/bin/true], any_failure: critical}
  page: {http: "https://wiki.invalid/", status: [200, 401], text: Welcome, headers_file: /etc/wiki/headers, redirects: 2, response_time: 2s}
  name: {dns: wiki.invalid, expect: 192.0.2.1}
jobs:
  index: {schedule: "0 * * * *", run: [/bin/true], overlap: skip, enabled: false, directory: /srv/wiki, env: {MODE: quick}}
backup:
  paths: [/srv/wiki]
  exclude_file: /etc/wiki/excluded
  exclude_caches: true
  one_file_system: true
  before: [/bin/true, before]
  after: [/bin/true, after]
  after_restore: [/bin/true, restored]
  needs: [/bin/true, needs]
  verify: [/bin/true, verify]
  stop: true
  stop_timeout: 10m
  streams:
    wiki.sql: {save: [/bin/echo], load: [/bin/cat], drill: [/bin/cat], drill_sandbox: false}
certificate: {sends_to: [indexer]}
