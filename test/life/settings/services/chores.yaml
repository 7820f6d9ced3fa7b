user: www-data
jobs:
  tick: {schedule: "* * * * *", run: [/opt/shop/work, job, "0"]}
  import: {schedule: "*/3 * * * *", run: [/opt/shop/work, job, "30"]}
  export: {schedule: "0 0 29 2 *", run: [/opt/shop/work, job, "120"]} # started by hand
