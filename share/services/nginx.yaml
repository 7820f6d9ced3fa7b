# nginx of Debian. Copy this file to services/ of the settings, and add `hosts`.
unit: nginx.service
user: www-data
package: nginx
checks:
  page: {http: "http://127.0.0.1/"}   # with https, the certificate's end is checked, too
backup:
  paths: [/etc/nginx, /var/www]
logs: [/var/log/nginx/*.log]
