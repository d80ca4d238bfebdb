# `just verify` only checks and never changes files; `just fix` does.

set shell := ["bash", "-euo", "pipefail", "-c"]

# list the recipes
default:
    @just --list

# run the checks that need only the toolchain
verify: format-check lint test docs

# format the code, and apply the automatic fixes of the linter
fix:
    cargo fmt --all
    cargo clippy --workspace --lib --bins --examples --benches --test '*' --fix --allow-dirty --allow-staged

# generate the Rust code and the tables of calls again after a change in proto/
proto:
    HIGHWATER_UPDATE_SCRIPTS=1 cargo test --locked -p highwater-proto --test generated

# check the formatting
format-check:
    cargo fmt --all --check

# run the linter; warnings are errors
lint:
    cargo clippy --locked --workspace --lib --bins --examples --benches --test '*' -- -D warnings

# run the tests that need only the toolchain
test:
    cargo test --locked --workspace

# run the same tests with as many seeds and crash points as CI does; installs nothing
test-thorough:
    HIGHWATER_THOROUGH=1 cargo test --locked --workspace

# test with other projects' clients, shells and a browser; installs from PyPI, npm, Maven Central, Debian and conda-forge
[positional-arguments]
test-clients *FILTERS:
    tests/run clients -- "$@"

# test real nodes under kills, broken links, full disks and power losses; installs from PyPI and conda-forge; needs root
[positional-arguments]
test-faults *FILTERS:
    tests/run faults -- "$@"

# test containers, the Helm chart, packages and monitoring; installs from Debian, PyPI and conda-forge; needs Docker and root
[positional-arguments]
test-deploy *FILTERS:
    tests/run deploy -- "$@"

# build a program outside the checkout with the Rust client, from its packages and from Git; takes pytest's options
[positional-arguments]
test-rust-install *OPTIONS:
    cargo build --locked
    tests/client_scenarios/install-rust "$@"

# send the most expensive requests to a release build; takes pytest's options; installs from PyPI
[positional-arguments]
test-guards *OPTIONS:
    cargo build --locked --release
    HIGHWATER_BINARY=$PWD/target/release/highwater "$(tests/examples/install python target/tmp/examples)" \
        -B -m pytest tests/guards "$@"

# build the API documentation; warnings are errors
docs:
    RUSTDOCFLAGS="-D warnings" cargo doc --locked --workspace --no-deps

# check licences, bans, advisories and sources of the dependencies; installs cargo-deny, and needs the network
deny:
    "$(.ci/tool cargo-deny)" check

# run one fuzz target for this many seconds: just fuzz decode_batch 60
fuzz TARGET SECONDS="60":
    ./fuzz/run {{ TARGET }} {{ SECONDS }}

# send corrupted requests over the Kafka protocol to a server, for a long time
fuzz-kafka SECONDS="3600":
    HIGHWATER_FUZZ_SECONDS={{ SECONDS }} cargo test --locked --workspace --test server kafka::mutations -- --nocapture

# run Kafka Connect and Kafka Streams on three nodes, and kill each; needs Java, Maven and Python
kafka-systems:
    cargo test --locked --workspace --test clients -- --ignored --nocapture connect_and_streams

# run the storage model test for a long time: random operations, with a crash at every disk operation
crash POINTS="1000000":
    HIGHWATER_CRASH_POINTS={{ POINTS }} cargo test --locked --release -p highwater-storage --lib log::tests::model -- --nocapture

# update 1,000 keys of a compacted topic ten million times; check its size, and time a start, a fill and a read
compaction:
    cargo test --locked --workspace --test server ten_million_updates -- --ignored

# run real processes under load, inject faults from the seed, and check the history: just chaos 3600 42
chaos SECONDS="300" SEED="7":
    HIGHWATER_CHAOS_SECONDS={{ SECONDS }} HIGHWATER_CHAOS_SEED={{ SEED }} cargo test --locked --workspace --test faults -- --ignored --exact chaos::three_nodes_at_length --nocapture

# upgrade three nodes one by one under load, from each release; each OLD is a commit or the path of a binary
upgrade *OLD="32cb5b4 f2f1793 430fca7 8e21f5c":
    #!/usr/bin/env bash
    set -euo pipefail
    for old in {{ OLD }}; do
        binary=$old
        if [[ ! -f $binary ]]; then
            commit=$(git rev-parse --verify --quiet "$old^{commit}") || { echo "$old is neither a file nor a commit" >&2; exit 2; }
            tree="$PWD/target/upgrade/$commit"
            binary="$tree/target/release/highwater"
            if [[ ! -x $binary ]]; then
                mkdir -p "$tree"
                git archive "$commit" | tar -x -C "$tree"
                (cd "$tree" && CARGO_TARGET_DIR="$tree/target" cargo build --locked --release --bin highwater)
            fi
        fi
        echo "upgrading from $old"
        HIGHWATER_OLD_BINARY="$(realpath "$binary")" cargo test --locked --workspace --test faults upgrade -- --ignored --nocapture
    done

# run every schedule of the simulation with many seeds: just simulate 1000, or just simulate 1000 5000 to start at seed 5000
simulate SEEDS FIRST="1":
    HIGHWATER_SEEDS={{ SEEDS }} HIGHWATER_FIRST_SEED={{ FIRST }} cargo test --locked --profile simulation -p highwater-service --test simulation -- --nocapture --skip planted_bugs

# check the planner on random clusters of 100 nodes and 200,000 partitions
plan-at-scale RUNS="6":
    for _ in $(seq {{ RUNS }}); do cargo test --locked --release -p highwater-metadata --lib a_hundred_nodes || exit; done

# repeat one seed of a schedule, named by its test, and print its trace: just resimulate 42 a_node_alone
resimulate SEED TEST="three_nodes":
    HIGHWATER_SEED={{ SEED }} cargo test --locked --workspace --test simulation -- --nocapture --exact {{ TEST }}

# check the promises of all fronts with queues, with many seeds: just conformance 100, or just conformance 1 42 for seed 42
conformance SEEDS FIRST="1":
    HIGHWATER_SEEDS={{ SEEDS }} HIGHWATER_FIRST_SEED={{ FIRST }} cargo test --locked --workspace --test server conformance

# cut the power of real ext4 and XFS this many times for each way of acknowledging; needs root, loop devices and xfsprogs
power-loss CUTS="50" SEED="1":
    HIGHWATER_POWER_CUTS={{ CUTS }} HIGHWATER_SEED={{ SEED }} cargo test --locked --workspace --test faults power_loss -- --nocapture

# run a dev server with its data in ./highwater-data
dev:
    cargo run --locked --release -- dev

# build the image "highwater" from a binary that cargo builds on this machine; needs Docker, but no registry
image TAG="highwater":
    deploy/image {{ TAG }}

# build the packages of a release in target/packages; docs/start/install.md lists the tools that this needs
release *TRIPLES="x86_64-unknown-linux-gnu aarch64-unknown-linux-gnu":
    rm -rf target/packages
    deploy/release/make-release target/packages {{ TRIPLES }}

# install the files of `just release` in clean places, and run what they install; needs mmdebstrap and qemu-user-static
release-test:
    HIGHWATER_RELEASE="$PWD/target/packages" cargo test --locked --workspace --test deploy -- --test-threads 4 --include-ignored --nocapture packages

# test three containers under faults, and the commands of deploy/README.md; needs Docker and docker-compose
compose-test:
    tests/run deploy -- compose

# stop and start the pods of the Helm chart, and close it, in a Kubernetes of this machine's own; needs Docker and root
kubernetes-test:
    cargo test --locked --workspace --test deploy -- --test-threads 4 --include-ignored --nocapture chart_and_alerts::pods chart_and_alerts::the_chart_encrypts chart_and_alerts::more_pods

# measure every table of docs/performance.md with one binary, in about three hours; needs root
performance-page BINARY:
    bench/performance --binary {{ BINARY }}
    bench/mixed --binary {{ BINARY }} --page-only
    bench/perftest --binary {{ BINARY }} --page-only --rounds 3
    bench/groups --binary {{ BINARY }} --only share
    for part in sqs redis tiered mirror; do "bench/$part" --binary {{ BINARY }}; done

# measure beside Kafka, NATS and RabbitMQ for up to 90 minutes, and write docs/performance.md; see bench/README.md
performance *OPTIONS:
    bench/performance {{ OPTIONS }}

# measure beside RabbitMQ with its PerfTest for 25 minutes, and write docs/performance.md
perftest *OPTIONS:
    bench/perftest {{ OPTIONS }}

# measure share groups and rebalances beside Kafka for 10 minutes, and write docs/performance.md
bench-groups *OPTIONS:
    bench/groups {{ OPTIONS }}

# measure SQS beside ElasticMQ and the HTTP API for 3 minutes, and write docs/performance.md
bench-sqs *OPTIONS:
    bench/sqs {{ OPTIONS }}

# measure streams beside Redis for 15 minutes, with 11 GB on the disk, and write the table of docs/performance.md
bench-redis *OPTIONS:
    bench/redis {{ OPTIONS }}

# measure a mirror of Kafka beside MirrorMaker 2 for 15 minutes, and write the table of docs/performance.md
bench-mirror *OPTIONS:
    bench/mirror {{ OPTIONS }}

# measure busy neighbours, compression and a network volume beside Kafka for four hours, and write docs/performance.md
bench-mixed *OPTIONS:
    bench/mixed {{ OPTIONS }}

# measure tiered storage with MinIO for 5 minutes, and write docs/performance.md
bench-tiered *OPTIONS:
    bench/tiered {{ OPTIONS }}

# compare binaries of Highwater on produce, consume and queues, in three minutes: just compare OLD NEW [THIRD]
compare OLD NEW *MORE:
    bench/compare {{ OLD }} {{ NEW }} {{ MORE }}

# compare two binaries over every protocol, in eighteen minutes: just compare-queues OLD NEW --nodes 3
compare-queues OLD NEW *OPTIONS:
    bench/compare-queues {{ OLD }} {{ NEW }} {{ OPTIONS }}

# measure the disk space, memory and time that queues cost, beside RabbitMQ: just bench-space OLD NEW --only pinned
bench-space BINARY *MORE:
    bench/space {{ BINARY }} {{ MORE }}

# measure idle partitions, a failover, a scrape and nine nodes: just bench-scale OLD NEW --percent 10
bench-scale BINARY *MORE:
    bench/cluster {{ BINARY }} {{ MORE }}

# run Celery, retries and short-lived queues on three small disks for 30 minutes: just soak BINARY --minutes 10
soak BINARY *OPTIONS:
    bench/soak {{ BINARY }} {{ OPTIONS }}

# measure a running server
bench SERVER="127.0.0.1:7400":
    cargo run --locked --release -- bench produce --server {{ SERVER }} --size 1024 --count 2000000 --in-flight 1000
    cargo run --locked --release -- bench consume --server {{ SERVER }} --size 1024 --count 2000000
    cargo run --locked --release -- bench latency --server {{ SERVER }} --rate 1000 --seconds 20

# the same with three replicas; SERVER is any node of a running cluster, such as one from `highwater dev --nodes 3`
bench-cluster SERVER="127.0.0.1:7400":
    cargo run --locked --release -- bench produce --server {{ SERVER }} --replicas 3 --size 1024 --count 1000000 --in-flight 1000
    cargo run --locked --release -- bench consume --server {{ SERVER }} --replicas 3 --size 1024 --count 1000000
    cargo run --locked --release -- bench latency --server {{ SERVER }} --replicas 3 --rate 1000 --seconds 20
