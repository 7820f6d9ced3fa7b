# Jobs. Nothing is ever run with this file.
user: nobody
jobs:
  import:
    schedule: "30 2 * * *"
    timezone: Europe/Berlin
    run: [/bin/true, --all]
    timeout: 20m
    retries: 2
