# The image of Highwater: one static binary, its settings and the public CA certificates. No shell, no libraries, no root.
#
#   with a registry:      docker build -t highwater -f deploy/Dockerfile .
#   without a registry:   deploy/image            (cargo builds the binary on this machine; target "host-binary")
#
# Builders without BuildKit build all stages before the requested one, so the stages that need a registry come last.

# The image with the compiler. Name another one to use a mirror of the registry.
ARG RUST_IMAGE=rust:1.95-slim-bookworm

# The common part of both images: everything except the binary.
FROM scratch AS base
LABEL org.opencontainers.image.title="highwater" \
      org.opencontainers.image.description="A durable log for records, in one binary" \
      org.opencontainers.image.licenses="MIT OR Apache-2.0"
COPY deploy/image.toml /etc/highwater/node.toml
# A new volume that is mounted here inherits the owner of this directory, so the user below can write to it.
COPY --chown=10001:10001 deploy/volume /var/lib/highwater
VOLUME /var/lib/highwater
# A numeric user, so that Kubernetes can verify that it is not root.
USER 10001:10001
# gRPC, other nodes, HTTP, Kafka, AMQP, Redis, and HTTP again on the port of RabbitMQ's management.
EXPOSE 7400 7401 7480 9092 5672 6379 15672
# Checks only this node. A node of a cluster serves once a majority of the nodes runs.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["highwater", "health"]
ENTRYPOINT ["highwater"]
CMD ["server", "--config", "/etc/highwater/node.toml"]

# The image with the binary that `cargo build` created on this machine: `deploy/image` puts it into this folder.
FROM base AS host-binary
COPY deploy/binary /

# The workspace without its code. Cargo refuses a manifest whose targets are missing, so each gets an empty program.
FROM $RUST_IMAGE AS manifests
WORKDIR /src
COPY . .
RUN mkdir /manifests \
    && cp --parents -t /manifests Cargo.toml Cargo.lock .cargo/config.toml deploy/static.toml \
    && find crates tests -regextype egrep -regex '.*/(Cargo\.toml|(lib|main|build|benches/.*|examples/.*)\.rs)' \
    -exec cp --parents -t /manifests {} + \
    && echo 'pub fn main() {}' | tee $(find /manifests -name '*.rs')

FROM $RUST_IMAGE AS build
# Cargo's profile: `dist` runs fastest, and `release`, which `docker compose up` chooses, builds sooner.
ARG HIGHWATER_BUILD_PROFILE=dist
WORKDIR /src
# The dependencies have a layer of their own, which a change of the code leaves valid. A cache mount would need BuildKit.
COPY --from=manifests /manifests .
RUN cargo build --locked --profile "$HIGHWATER_BUILD_PROFILE" --bin highwater \
    --target "$(rustc --print host-tuple)" --config deploy/static.toml
COPY . .
# Cargo compares times of modification, and the sources are older than the empty crates that it has just built.
RUN find crates -name '*.rs' -exec touch {} + \
    && cargo build --locked --profile "$HIGHWATER_BUILD_PROFILE" --bin highwater \
    --target "$(rustc --print host-tuple)" --config deploy/static.toml \
    && strip -o /highwater "target/$(rustc --print host-tuple)"/*/highwater

# The image with the binary that was built above.
FROM base AS release
COPY --from=build /highwater /usr/bin/highwater
# For webhooks and identity providers with HTTPS.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
