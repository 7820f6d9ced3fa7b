hosts: {tag: role=database}
checks:
  port: {tcp: "127.0.0.1:5432"}
