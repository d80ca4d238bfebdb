# Three nodes of Highwater: run `docker compose up` here. It builds the image unless that exists. See docs/start/docker.md.
#
# The nodes are those of deploy/docker-compose.yml. This file adapts them to a developer's machine, and needs Docker
# Compose 2.29 or later. With an older version, run `docker-compose up` in deploy/.

name: highwater

x-local: &local
  # The image is built from this clone. An image of the same name in a registry would be somebody else's.
  pull_policy: never
  environment:
    HIGHWATER_LOGGING__FORMAT: human

services:
  node-1:
    <<: *local
    extends: {file: deploy/docker-compose.yml, service: node-1}
    ports: !override
      - "127.0.0.1:${HIGHWATER_PORT_1:-7400}:7402"
      - "127.0.0.1:${HIGHWATER_HTTP_PORT_1:-7480}:7480"
      - "127.0.0.1:${HIGHWATER_KAFKA_PORT_1:-9092}:9094"
      # A local RabbitMQ has port 5672, and a local Redis has 6379. Docker starts no container whose port is taken.
      - "127.0.0.1:${HIGHWATER_AMQP_PORT_1:-5662}:5672"
      - "127.0.0.1:${HIGHWATER_REDIS_PORT_1:-6369}:6379"

  node-2:
    <<: *local
    extends: {file: deploy/docker-compose.yml, service: node-2}
    # Only node-1 builds the image, so that several builds do not compete for one tag.
    build: !reset null

  node-3:
    <<: *local
    extends: {file: deploy/docker-compose.yml, service: node-3}
    build: !reset null

  # The command line: `docker compose run --rm client topic list`. `up` does not start it.
  client:
    extends: {file: deploy/docker-compose.yml, service: client}
    pull_policy: never

volumes:
  node-1:
  node-2:
  node-3:
