alerts:
  heartbeat: {url_file: /etc/caxton/heartbeat.url}
