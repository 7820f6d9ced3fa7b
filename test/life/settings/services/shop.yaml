unit: shop.service
user: www-data
ready_within: 20s
checks:
  page: {http: "http://127.0.0.1:8001/", interval: 5s}
certificate: {sends_to: [roamer, clerk-node-1, clerk-node-2, clerk-node-3, clerk-node-4], owner: www-data, reload: ["true"]}
backup:
  paths: [/srv/data/uploads]
  streams:
    shop.sql:
      save: [/opt/shop/work, dump]
      load: [sqlite3, -bail, -cmd, DROP TABLE IF EXISTS uploads, /srv/data/db/shop]
drain: [/usr/share/cx/services/haproxy-server, drain, shop, "10.0.0.250:9999"]
resume: [/usr/share/cx/services/haproxy-server, resume, shop, "10.0.0.250:9999"]
prepare: [files/shop-deploy, prepare]
upgrade: [files/shop-deploy, upgrade]
version: [files/shop-deploy, version]
