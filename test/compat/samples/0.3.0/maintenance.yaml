maintenance:
  patching: {days: [tuesday, thursday], time: "03:00", duration: 2h, reboot: never, watch: 1m}
