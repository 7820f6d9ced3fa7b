#!/usr/bin/env bats
# doc/whole-host.md: Debian's WordPress on MariaDB is found, saved while it gets uploads, and brought back on a new host.
# shellcheck disable=SC2016 # scripts for the machines
# bats file_tags=long

load journey

setup_file() {
    [[ ${CX_DEBIAN-} != bookworm ]] || skip "the disk of Debian 12 has no WordPress"
    begin_journey 1
    on node-1 systemctl enable --quiet --now mariadb
    put_off_timers node-1
    make_cluster 1
    as_user node-1 'sudo caxton edit backup --from -' >&2 <<<'backup: {destinations: [{type: local, path: /srv/backups, off_host: true}]}'
    follow node-1 doc/reference/recovery.md "The kit" >&2
}

# wordpress HOST CODE: runs PHP code in the site.
wordpress() {
    on "$1" timeout 300 runuser -u www-data -- php -r '$_SERVER["HTTP_HOST"] = "blog.test"; define("WP_INSTALLING", true);
        function wp_mail() {} require "/usr/share/wordpress/wp-load.php"; require ABSPATH . "wp-admin/includes/upgrade.php";'"$2"
}

install_wordpress() {
    on node-1 mariadb -e "CREATE DATABASE wordpress; GRANT ALL ON wordpress.* TO wordpress@localhost IDENTIFIED BY 'secret'"
    on node-1 install -m 640 -g www-data /dev/stdin /etc/wordpress/config-default.php <<<'<?php define("DB_PASSWORD", "secret");
        define("WP_HOME", "http://blog.test"); define("WP_SITEURL", WP_HOME); define("DISABLE_WP_CRON", true); define("WP_HTTP_BLOCK_EXTERNAL", true);'
    on node-1 tee /etc/apache2/sites-available/000-default.conf <<<'DocumentRoot /usr/share/wordpress
Alias /wp-content /var/lib/wordpress/wp-content
<Directory /var/lib/wordpress/wp-content>
    Require all granted
</Directory>'
    wordpress node-1 'wp_install("Blog", "admin", "you@example.com", false, "", "secret"); wp_upload_bits("first.txt", null, "first");
        wp_insert_post(["post_title" => "Grüße 🌍", "post_content" => "Before the fire", "post_status" => "publish", "import_id" => 50]);'
    on node-1 systemctl enable --quiet --now apache2
}

# Each file has its own name as its text.
upload_until_stopped() {
    wordpress node-1 'for ($n = 1; !file_exists("/run/stop-uploads"); $n++, usleep(40000))
        wp_insert_attachment(["post_title" => "file $n", "post_mime_type" => "text/plain"], wp_upload_bits("$n.txt", null, "$n.txt\n")["file"]);'
}

list_uploads() {
    on "$1" mariadb -N wordpress -e "SELECT meta_value FROM wp_postmeta WHERE meta_key = '_wp_attached_file' ORDER BY meta_id" | grep .
}

# get HOST PATH…
get() {
    local paths=("${@:2}")
    outside curl --silent --show-error --fail --max-time 60 --resolve "blog.test:80:10.0.0.${1#node-}" "${paths[@]/#/http://blog.test/}"
}

# recoverable HOST TEST
recoverable() {
    { on "$1" caxton status --json || true; } | jq -e ".checks[] | select(.name == \"recoverable\") | debug | $2"
}

@test "wordpress: found by discover, saved while it gets uploads, and back on a new host with a file for each row" {
    local pages before after writer files
    install_wordpress
    wait_until 90 recoverable node-1 '.message | contains("/var/lib/mysql") and contains("caxton service discover --add")'
    follow node-1 doc/whole-host.md "Find what runs"
    recoverable node-1 '.message | contains("wp-content/uploads") and contains("caxton edit services/mariadb")'
    follow node-1 doc/reference/applications.md WordPress
    pages=$(get node-1 '' '?p=50')
    [[ $pages == *"Grüße 🌍"*"Before the fire"* ]]

    # No timer's backup may follow the one that gets the uploads.
    on node-1 systemctl stop 'cx-backup*'
    upload_until_stopped 3>&- &
    writer=$!
    wait_until 60 list_uploads node-1
    before=$(list_uploads node-1 | wc -l)
    as_user node-1 'sudo cx-backup create --service mariadb --wait 2m && sudo touch /run/stop-uploads'
    wait "$writer"
    after=$(list_uploads node-1 | wc -l)
    as_user node-1 'sudo cx-backup create --no-services --wait 2m && sudo caxton backup drill'
    wait_until 60 recoverable node-1 '.status == "ok"'

    new_machines node-2
    on node-2 systemctl enable --quiet --now mariadb apache2 # as apt leaves them
    on node-1 tar -C / -c srv/backups home/ops/{recovery-kit.age,passphrase} | on node-2 tar -C / -x
    power_off node-1
    follow node-2 doc/disaster-recovery.md "The one command" 1 "$passphrase_from_file; s/node-2/node-1/"

    assert_equal "$(get node-2 '' '?p=50')" "$pages"
    mapfile -t files < <(list_uploads node-2)
    echo "# uploads: $before before the backup, ${#files[@]} in it, $after after it" >&3
    ((before <= ${#files[@]} && ${#files[@]} < after))
    assert_equal "$(get node-2 "${files[@]/#/wp-content/uploads/}")" "$(printf '%s\n' "${files[@]##*/}")"
}
