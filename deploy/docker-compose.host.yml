# Three nodes of Highwater on the loopback address of this machine: docker-compose -f docker-compose.host.yml up -d
#
# Like docker-compose.yml, for measurements from this machine: the nodes use its network directly, without Docker's
# forwarding in between. Linux only, because it needs host networking. Containers cannot reach these nodes. Do not use
# this file together with docker-compose.yml: both use the same ports.

x-node: &node
  image: ${HIGHWATER_IMAGE:-highwater}
  build:
    context: ..
    dockerfile: deploy/Dockerfile
    args:
      HIGHWATER_BUILD_PROFILE: ${HIGHWATER_BUILD_PROFILE:-dist}
  network_mode: host
  restart: unless-stopped
  stop_grace_period: 40s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  mem_limit: ${HIGHWATER_MEMORY:-2g}
  logging:
    driver: json-file
    options: {max-size: 20m, max-file: "5"}
  healthcheck:
    # HIGHWATER_SERVER selects the node.
    test: ["CMD", "highwater", "health"]
    interval: 5s
    timeout: 5s
    retries: 3
    start_period: 30s

services:
  node-1:
    <<: *node
    environment:
      HIGHWATER_GRPC__LISTEN: "127.0.0.1:7400"
      HIGHWATER_HTTP__LISTEN: "127.0.0.1:7480"
      HIGHWATER_KAFKA__LISTEN: "127.0.0.1:9092"
      HIGHWATER_AMQP__LISTEN: "127.0.0.1:5672"
      HIGHWATER_REDIS__LISTEN: "127.0.0.1:6379"
      HIGHWATER_CLUSTER__LISTEN: "127.0.0.1:7401"
      HIGHWATER_CLUSTER__FIRST_VOTERS: &voters "127.0.0.1:7401,127.0.0.1:7411,127.0.0.1:7421"
      HIGHWATER_SERVER: "127.0.0.1:7400"
    volumes: ["host-node-1:/var/lib/highwater"]

  node-2:
    <<: *node
    environment:
      HIGHWATER_GRPC__LISTEN: "127.0.0.1:7410"
      HIGHWATER_HTTP__LISTEN: "127.0.0.1:7490"
      HIGHWATER_KAFKA__LISTEN: "127.0.0.1:9102"
      HIGHWATER_AMQP__LISTEN: "127.0.0.1:5682"
      HIGHWATER_REDIS__LISTEN: "127.0.0.1:6389"
      HIGHWATER_CLUSTER__LISTEN: "127.0.0.1:7411"
      HIGHWATER_CLUSTER__FIRST_VOTERS: *voters
      HIGHWATER_SERVER: "127.0.0.1:7410"
    volumes: ["host-node-2:/var/lib/highwater"]

  node-3:
    <<: *node
    environment:
      HIGHWATER_GRPC__LISTEN: "127.0.0.1:7420"
      HIGHWATER_HTTP__LISTEN: "127.0.0.1:7500"
      HIGHWATER_KAFKA__LISTEN: "127.0.0.1:9112"
      HIGHWATER_AMQP__LISTEN: "127.0.0.1:5692"
      HIGHWATER_REDIS__LISTEN: "127.0.0.1:6399"
      HIGHWATER_CLUSTER__LISTEN: "127.0.0.1:7421"
      HIGHWATER_CLUSTER__FIRST_VOTERS: *voters
      HIGHWATER_SERVER: "127.0.0.1:7420"
    volumes: ["host-node-3:/var/lib/highwater"]

volumes:
  host-node-1:
  host-node-2:
  host-node-3:
