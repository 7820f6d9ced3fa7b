backup:
  read_all_files: true
  keep: {daily: 7, yearly: 3}
  destinations:
    - {type: local, path: /mnt/far, off_host: true}
    - {type: s3, bucket: backups, region: eu-central-1, credentials_file: /etc/caxton/s3, storage_class: STANDARD_IA, pruned_elsewhere: true,
       limit_upload: 2MiB, limit_download: 8MiB}
    - {type: sftp, host: box.invalid, user: backup, path: /srv/cx, credentials_file: /etc/caxton/sftp, known_hosts_file: /etc/caxton/known_hosts}
    - {type: sftp, host: other.invalid, user: backup, path: /srv/cx,
       host_key: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGVlZWVlZWVlZWVlZWVlZWVlZWVlZWVlZWVlZWVlZWVl"}
