# The queue of Postfix. Copy this file to services/ of the settings, and add `hosts`.
user: postfix
checks:
  queue:   # warns of mail that has waited for 60 minutes
    exec: [/usr/share/cx/services/check-postfix, "60"]
    interval: 5m
