# A service; the name of the file is its name. Every key may be left out. /usr/share/cx/services has descriptions of
# PostgreSQL, nginx and Redis: copy them here, and add `hosts`.
hosts: []                       # no host yet. Write [web-1, web-2], or {tag: role=web}. Without `hosts`: every host
unit: example.service
user: nobody                    # who runs the checks
checks:
  page: {http: "http://127.0.0.1:3000/"}
  data: {exec: [files/check-example, /var/lib/example], interval: 5m}
  # nightly: {beat: 25h}        # a job reports by `cx-health beat example.nightly`
backup:
  paths: [/var/lib/example]
  exclude: ["*.tmp"]
# steps_by: admin               # admins may restart and upgrade it, too; otherwise only owners
