# Adds TLS and logins to docker-compose.yml. README.md has the commands.
#
# All keys are in one volume here, because all nodes are on one machine. Elsewhere, give each node only its own files:
# docs/operate/security.md.

x-node: &node
  depends_on:
    certificates:
      condition: service_completed_successfully

x-environment: &environment
  # Commands that run inside a node's container need no login.
  HIGHWATER_SERVER: "unix:/var/lib/highwater/data/local.sock"
  HIGHWATER_AUTH__FIRST_USER: "admin"
  HIGHWATER_TLS__AUTHORITY: "/etc/highwater/tls/certs/authority.crt"
  HIGHWATER_TLS__NODE_NAMES: "node-1,node-2,node-3,highwater-node"
  HIGHWATER_GRPC__ALLOW_INSECURE_NETWORK: "false"
  HIGHWATER_CLUSTER__ALLOW_INSECURE_NETWORK: "false"
  HIGHWATER_HTTP__ALLOW_INSECURE_NETWORK: "false"
  HIGHWATER_HTTP__ALLOW_INSECURE_API: "false"
  HIGHWATER_KAFKA__ALLOW_INSECURE_NETWORK: "false"
  HIGHWATER_AMQP__ALLOW_INSECURE_NETWORK: "false"
  HIGHWATER_REDIS__ALLOW_INSECURE_NETWORK: "false"

services:
  # Runs before the nodes at each `up`, and renews their certificates.
  certificates:
    image: ${HIGHWATER_IMAGE:-highwater}
    build:
      context: ..
      dockerfile: deploy/Dockerfile
      args:
        HIGHWATER_BUILD_PROFILE: ${HIGHWATER_BUILD_PROFILE:-release}
    command:
      - cert
      - create
      - "node-1,127.0.0.1"
      - "node-2,127.0.0.1"
      - "node-3,127.0.0.1"
      - --dir=/var/lib/highwater/certs
    volumes: ["certificates:/var/lib/highwater"]

  node-1:
    <<: *node
    environment:
      <<: *environment
      HIGHWATER_TLS__CERTIFICATE: "/etc/highwater/tls/certs/node-1.crt"
      HIGHWATER_TLS__KEY: "/etc/highwater/tls/certs/node-1.key"
    volumes: ["certificates:/etc/highwater/tls:ro"]

  node-2:
    <<: *node
    environment:
      <<: *environment
      HIGHWATER_TLS__CERTIFICATE: "/etc/highwater/tls/certs/node-2.crt"
      HIGHWATER_TLS__KEY: "/etc/highwater/tls/certs/node-2.key"
    volumes: ["certificates:/etc/highwater/tls:ro"]

  node-3:
    <<: *node
    environment:
      <<: *environment
      HIGHWATER_TLS__CERTIFICATE: "/etc/highwater/tls/certs/node-3.crt"
      HIGHWATER_TLS__KEY: "/etc/highwater/tls/certs/node-3.key"
    volumes: ["certificates:/etc/highwater/tls:ro"]

  client:
    environment:
      HIGHWATER_CA: "/etc/highwater/tls/certs/authority.crt"
      HIGHWATER_USER: "admin"
      HIGHWATER_PASSWORD: "${HIGHWATER_PASSWORD:-}"
    volumes: ["certificates:/etc/highwater/tls:ro"]

volumes:
  certificates:
