# A fourth node for docker-compose.yml:
#   docker-compose -f docker-compose.yml -f docker-compose.grow.yml up -d node-4
# It joins through any of the existing nodes, and gets its ID from the cluster.

services:
  node-4:
    image: ${HIGHWATER_IMAGE:-highwater}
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
      test: ["CMD", "highwater", "health"]
      interval: 5s
      timeout: 5s
      retries: 3
      start_period: 30s
    environment:
      HIGHWATER_GRPC__ALLOW_INSECURE_NETWORK: "true"
      HIGHWATER_CLUSTER__ALLOW_INSECURE_NETWORK: "true"
      HIGHWATER_HTTP__ALLOW_INSECURE_NETWORK: "true"
      HIGHWATER_HTTP__ALLOW_INSECURE_API: "true"
      HIGHWATER_KAFKA__ALLOW_INSECURE_NETWORK: "true"
      HIGHWATER_AMQP__ALLOW_INSECURE_NETWORK: "true"
      HIGHWATER_REDIS__ALLOW_INSECURE_NETWORK: "true"
      HIGHWATER_GRPC__LISTENERS: "outside://0.0.0.0:7402"
      HIGHWATER_GRPC__ADVERTISED_LISTENERS: "outside://127.0.0.1:${HIGHWATER_PORT_4:-7430}"
      HIGHWATER_KAFKA__LISTEN: "0.0.0.0:9092"
      HIGHWATER_KAFKA__LISTENERS: "outside://0.0.0.0:9094"
      HIGHWATER_KAFKA__ADVERTISED: "node-4:9092"
      HIGHWATER_KAFKA__ADVERTISED_LISTENERS: "outside://127.0.0.1:${HIGHWATER_KAFKA_PORT_4:-9095}"
      HIGHWATER_AMQP__LISTEN: "0.0.0.0:5672"
      HIGHWATER_REDIS__LISTEN: "0.0.0.0:6379"
      HIGHWATER_BUCKET__URL:
      HIGHWATER_BUCKET__ENDPOINT:
      HIGHWATER_BUCKET__REGION:
      HIGHWATER_TOPIC__DEFAULT_REMOTE_STORAGE:
      AWS_ACCESS_KEY_ID: "${HIGHWATER_S3_KEY:-}"
      AWS_SECRET_ACCESS_KEY: "${HIGHWATER_S3_SECRET:-}"
      HIGHWATER_CLUSTER__JOIN: "node-1:7401,node-2:7401,node-3:7401"
      HIGHWATER_NODE__ADVERTISED: "node-4:7400"
      HIGHWATER_CLUSTER__ADVERTISED: "node-4:7401"
    ports:
      - "127.0.0.1:${HIGHWATER_PORT_4:-7430}:7402"
      - "127.0.0.1:${HIGHWATER_HTTP_PORT_4:-7510}:7480"
      - "127.0.0.1:${HIGHWATER_KAFKA_PORT_4:-9095}:9094"
      - "127.0.0.1:${HIGHWATER_AMQP_PORT_4:-5702}:5672"
      - "127.0.0.1:${HIGHWATER_REDIS_PORT_4:-6409}:6379"
    volumes: ["node-4:/var/lib/highwater"]

volumes:
  node-4:
