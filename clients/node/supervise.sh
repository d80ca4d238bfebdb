#!/bin/sh
# Runs `highwater dev` for a test, and removes the node and its data when standard input has a line or is closed.
# The system closes it when the test process ends, so even a test that is killed leaves nothing behind.
#
#   supervise.sh binary PATH [OPTION...]
#   supervise.sh image NAME GRPC_PORT KAFKA_PORT AMQP_PORT REDIS_PORT HTTP_PORT [OPTION...]
#
# The options are those of `highwater dev`. The node's banner, its log and all errors go to standard output.
# The packages for Rust, Python and Node.js each contain this file, and a test keeps the copies equal.

start_binary() {
    binary=$1
    shift
    data=$(mktemp -d "${TMPDIR:-/tmp}/highwater-test.XXXXXX") || exit
    trap 'rm -rf "$data"' EXIT
    # Settings in the environment are meant for another node, and could name its ports or its bucket.
    for variable in $(env | sed -n 's/^\(HIGHWATER_[A-Za-z0-9_]*\)=.*/\1/p'); do
        unset "$variable"
    done
    "$binary" dev --data "$data" --listen 127.0.0.1:0 --test-clock "$@" &
}

# The node tells clients where to connect, so it has the same ports inside the container as outside.
start_image() {
    image=$1 grpc=$2 kafka=$3 amqp=$4 redis=$5 http=$6
    shift 6
    for section in grpc kafka amqp redis http; do
        set -- --set "$section.allow_insecure_network=true" "$@"
    done
    set -- "$image" dev --data /var/lib/highwater/data --peer-listen 127.0.0.1:7401 --test-clock \
        --listen "0.0.0.0:$grpc" --set "node.advertised=127.0.0.1:$grpc" \
        --kafka-listen "0.0.0.0:$kafka" --set "kafka.advertised=127.0.0.1:$kafka" \
        --amqp-listen "0.0.0.0:$amqp" --redis-listen "0.0.0.0:$redis" \
        --http-listen "0.0.0.0:$http" --set http.allow_insecure_api=true "$@"
    for port in "$grpc" "$kafka" "$amqp" "$redis" "$http"; do
        set -- --publish "127.0.0.1:$port:$port" "$@"
    done
    container=$(docker create --label highwater-test --no-healthcheck "$@") || exit
    trap 'docker rm --force --volumes "$container"' EXIT
    docker start --attach "$container" &
}

# A signal that ends the tests must not end the clean-up.
trap '' HUP INT PIPE TERM
# A background job does not inherit standard input, so the watcher below reads a copy of it.
exec 2>&1 3<&0

kind=$1
shift
case $kind in
binary) start_binary "$@" ;;
image) start_image "$@" ;;
*) echo "the first argument must be 'binary' or 'image'" && exit 2 ;;
esac
node=$!

# From here on, the output ends when the node does.
exec >/dev/null 2>&1
{
    read -r _ <&3
    kill -KILL "$node"
} &
watcher=$!
wait "$node"
kill -KILL "$watcher" || true
wait
