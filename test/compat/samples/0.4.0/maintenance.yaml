maintenance:
  patching: {days: [sunday], time: "04:00", origins: security, before: [/bin/true, before], after: [/bin/true, after]}
