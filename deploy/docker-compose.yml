# Three nodes of Highwater on one machine: run `docker-compose up -d` in this directory.
#
# The image is built if it does not exist; without access to a registry, run ./image first, see README.md.
# If Redis or RabbitMQ runs on this machine, use ../compose.yaml, which leaves their ports alone.
#
# Every node has two addresses for gRPC and Kafka: one for containers in the network of this file (node-1:7400), one
# for programs on this machine (127.0.0.1:7400). A client is told the addresses of the kind that it used itself.

x-node: &node
  image: ${HIGHWATER_IMAGE:-highwater}
  build:
    context: ..
    dockerfile: deploy/Dockerfile
    args:
      HIGHWATER_BUILD_PROFILE: ${HIGHWATER_BUILD_PROFILE:-release}
  restart: unless-stopped
  # Longer than node.shutdown_grace, the time for finishing requests and handing over leadership.
  stop_grace_period: 40s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Leave half of it to the page cache for the log; a node uses a quarter for requests.
  mem_limit: ${HIGHWATER_MEMORY:-2g}
  logging:
    driver: json-file
    options: {max-size: 20m, max-file: "5"}
  healthcheck:
    # Checks only this node: a node must not be restarted because another one is unhealthy.
    test: ["CMD", "highwater", "health"]
    interval: 5s
    timeout: 5s
    retries: 3
    start_period: 30s

x-environment: &environment
  # Safe here, because the ports are reachable only in the network of this file and from this machine.
  HIGHWATER_GRPC__ALLOW_INSECURE_NETWORK: "true"
  HIGHWATER_CLUSTER__ALLOW_INSECURE_NETWORK: "true"
  HIGHWATER_HTTP__ALLOW_INSECURE_NETWORK: "true"
  HIGHWATER_HTTP__ALLOW_INSECURE_API: "true"
  HIGHWATER_KAFKA__ALLOW_INSECURE_NETWORK: "true"
  HIGHWATER_AMQP__ALLOW_INSECURE_NETWORK: "true"
  HIGHWATER_REDIS__ALLOW_INSECURE_NETWORK: "true"
  # gRPC: port 7400 for containers in this network, port 7402 for programs on this machine.
  HIGHWATER_GRPC__LISTENERS: "outside://0.0.0.0:7402"
  # The Kafka protocol: port 9092 for containers in this network, port 9094 for programs on this machine.
  HIGHWATER_KAFKA__LISTEN: "0.0.0.0:9092"
  HIGHWATER_KAFKA__LISTENERS: "outside://0.0.0.0:9094"
  # AMQP and Redis: one port for both, because their clients are never sent to another node.
  HIGHWATER_AMQP__LISTEN: "0.0.0.0:5672"
  HIGHWATER_REDIS__LISTEN: "0.0.0.0:6379"
  # Tiered storage is on if your shell or the file .env sets these: see docs/operate/tiered-storage.md.
  HIGHWATER_BUCKET__URL:
  HIGHWATER_BUCKET__ENDPOINT:
  HIGHWATER_BUCKET__REGION:
  HIGHWATER_TOPIC__DEFAULT_REMOTE_STORAGE:
  AWS_ACCESS_KEY_ID: "${HIGHWATER_S3_KEY:-}"
  AWS_SECRET_ACCESS_KEY: "${HIGHWATER_S3_SECRET:-}"
  # The same on every node. Used only while the data directory is new.
  HIGHWATER_CLUSTER__FIRST_VOTERS: "node-1:7401,node-2:7401,node-3:7401"

services:
  node-1:
    <<: *node
    environment:
      <<: *environment
      HIGHWATER_NODE__ADVERTISED: "node-1:7400"
      HIGHWATER_GRPC__ADVERTISED_LISTENERS: "outside://127.0.0.1:${HIGHWATER_PORT_1:-7400}"
      HIGHWATER_CLUSTER__ADVERTISED: "node-1:7401"
      HIGHWATER_KAFKA__ADVERTISED: "node-1:9092"
      HIGHWATER_KAFKA__ADVERTISED_LISTENERS: "outside://127.0.0.1:${HIGHWATER_KAFKA_PORT_1:-9092}"
    ports:
      - "127.0.0.1:${HIGHWATER_PORT_1:-7400}:7402"
      - "127.0.0.1:${HIGHWATER_HTTP_PORT_1:-7480}:7480"
      - "127.0.0.1:${HIGHWATER_KAFKA_PORT_1:-9092}:9094"
      - "127.0.0.1:${HIGHWATER_AMQP_PORT_1:-5672}:5672"
      - "127.0.0.1:${HIGHWATER_REDIS_PORT_1:-6379}:6379"
    volumes: ["node-1:/var/lib/highwater"]

  node-2:
    <<: *node
    environment:
      <<: *environment
      HIGHWATER_NODE__ADVERTISED: "node-2:7400"
      HIGHWATER_GRPC__ADVERTISED_LISTENERS: "outside://127.0.0.1:${HIGHWATER_PORT_2:-7410}"
      HIGHWATER_CLUSTER__ADVERTISED: "node-2:7401"
      HIGHWATER_KAFKA__ADVERTISED: "node-2:9092"
      HIGHWATER_KAFKA__ADVERTISED_LISTENERS: "outside://127.0.0.1:${HIGHWATER_KAFKA_PORT_2:-9093}"
    ports:
      - "127.0.0.1:${HIGHWATER_PORT_2:-7410}:7402"
      - "127.0.0.1:${HIGHWATER_HTTP_PORT_2:-7490}:7480"
      - "127.0.0.1:${HIGHWATER_KAFKA_PORT_2:-9093}:9094"
      - "127.0.0.1:${HIGHWATER_AMQP_PORT_2:-5682}:5672"
      - "127.0.0.1:${HIGHWATER_REDIS_PORT_2:-6389}:6379"
    volumes: ["node-2:/var/lib/highwater"]

  node-3:
    <<: *node
    environment:
      <<: *environment
      HIGHWATER_NODE__ADVERTISED: "node-3:7400"
      HIGHWATER_GRPC__ADVERTISED_LISTENERS: "outside://127.0.0.1:${HIGHWATER_PORT_3:-7420}"
      HIGHWATER_CLUSTER__ADVERTISED: "node-3:7401"
      HIGHWATER_KAFKA__ADVERTISED: "node-3:9092"
      HIGHWATER_KAFKA__ADVERTISED_LISTENERS: "outside://127.0.0.1:${HIGHWATER_KAFKA_PORT_3:-9094}"
    ports:
      - "127.0.0.1:${HIGHWATER_PORT_3:-7420}:7402"
      - "127.0.0.1:${HIGHWATER_HTTP_PORT_3:-7500}:7480"
      - "127.0.0.1:${HIGHWATER_KAFKA_PORT_3:-9094}:9094"
      - "127.0.0.1:${HIGHWATER_AMQP_PORT_3:-5692}:5672"
      - "127.0.0.1:${HIGHWATER_REDIS_PORT_3:-6399}:6379"
    volumes: ["node-3:/var/lib/highwater"]

  # The command line in the network of the nodes. `up` does not start it.
  client:
    image: ${HIGHWATER_IMAGE:-highwater}
    profiles: [client]
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    environment:
      HIGHWATER_SERVER: "node-1:7400,node-2:7400,node-3:7400"

volumes:
  node-1:
  node-2:
  node-3:
