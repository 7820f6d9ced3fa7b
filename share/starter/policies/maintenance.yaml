# The regular work of each host. The timers follow this file: `caxton config policy maintenance` shows the tasks.
maintenance:
  schedule: {time: "04:00", weekday: sunday, day: 1}
  # logs: {max_age: 1d, max_megabytes: 64, keep: 14}
  # certificates: {before_expiry: 30d, renew: true}
