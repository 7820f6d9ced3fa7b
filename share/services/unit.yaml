# Any service of systemd. Copy this file to services/NAME.yaml of the settings. Every key may be left out.
unit: my-app.service
user: my-app                    # who runs the checks; default: nobody
ready_within: 1m                # after a start, what fails is still starting
checks:
  port: {tcp: "127.0.0.1:3000"}
  nightly: {beat: 25h}          # the job reports by `caxton health beat my-app.nightly`
backup:
  paths: [/etc/my-app, /var/lib/my-app]
  exclude: ["*.tmp"]
