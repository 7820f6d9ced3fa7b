# Every key of a description. Nothing is ever run with this file.
unit: [shop.service, shop.socket]
user: nobody
ready_within: 2m
upgrade: [/bin/true, upgrade]
version: [/bin/true, version]
primary: [/bin/true, primary]
drain: [/bin/true, drain]
resume: [/bin/true, resume]
checks:
  plugin: {exec: [/bin/true], interval: 20s, timeout: 3s}
  port: {tcp: "shop.invalid:3000"}
  page: {http: "http://shop.invalid/"}
  job: {beat: 26h}
backup:
  paths: [/srv/shop]
  exclude: ["*.tmp"]
  streams:
    orders.sql: {save: [/bin/true, save], load: [/bin/true, load]}
certificate:
  names: [shop.internal]
  certificate: /etc/shop/tls.crt
  key: /etc/shop/tls.key
  owner: nobody
  group: nogroup
  mode: "0640"
  ca: /etc/shop/ca.crt
  crl: /etc/shop/crl.pem
  reload: [/bin/true, reload]
logs: [/var/log/shop/*.log]
