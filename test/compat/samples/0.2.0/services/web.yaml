unit: web.service
package: nginx
