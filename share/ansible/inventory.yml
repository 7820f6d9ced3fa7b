---
# Three hosts, one cluster. To add a host, add its lines, and run site.yml again. To remove one, delete them, and add -e cx_remove=NAME.
cx:
  hosts:
    node-1:
      ansible_host: node-1.example.com
      cx_address: 10.0.0.1
    node-2:
      ansible_host: node-2.example.com
      cx_address: 10.0.0.2
    node-3:
      ansible_host: node-3.example.com
      cx_address: 10.0.0.3
# The host that creates the cluster, and gets the certificate authority. Without this group, it is the first one above.
cx_ca:
  hosts:
    node-1:
