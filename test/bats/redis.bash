# redis: a real Redis in the current directory, with its data in redis/data.
# shellcheck shell=bash

# start_redis [LINE…]: of its configuration.
start_redis() {
    need redis-cli redis-check-rdb
    mkdir -p redis/data redis/etc
    export REDIS_CONFIG=$PWD/redis/etc/redis.conf
    printf '%s\n' "bind $(free_loopback)" "port $(free_port)" "dir $PWD/redis/data" "$@" >"$REDIS_CONFIG"
    # The package of the tools has the server's program, which acts by its name, and starts no server on this machine.
    ln -sf "$(realpath "$(type -P redis-check-rdb)")" redis/redis-server
    start_daemon redis redis/redis-server "$REDIS_CONFIG"
    wait_until 30 call_redis ping
}

call_redis() {
    "$CX_ROOT/share/services/call-redis" "$@"
}
