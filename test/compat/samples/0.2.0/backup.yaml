backup:
  schedule:
    full_backup: {frequency: monthly, day: 1, time: "03:15", retention: 90d}
  keep: {last: 3, daily: 7, weekly: 4, monthly: 12}
  destinations:
    - {type: local, path: /backup/caxton}
  components: [configuration]
