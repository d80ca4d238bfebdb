# Adds a schema registry to docker-compose.yml:
#   docker-compose -f docker-compose.yml -f docker-compose.registry.yml up -d
# Apicurio Registry keeps its schemas in the topic kafkasql-journal, so it needs no volume. It has no login here, and
# this file does not work together with docker-compose.secure.yml.

x-node: &node
  environment:
    # Lets the console show Avro and Protobuf records as JSON.
    HIGHWATER_SCHEMAS__REGISTRY: "http://registry:8080/apis/ccompat/v7"

services:
  registry:
    image: ${HIGHWATER_REGISTRY_IMAGE:-apicurio/apicurio-registry:3.3.3}
    restart: unless-stopped
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    mem_limit: 1g
    logging:
      driver: json-file
      options: {max-size: 20m, max-file: "5"}
    # The registry creates its topics at its first start. With all nodes there, they get three replicas.
    depends_on:
      node-1: {condition: service_healthy}
      node-2: {condition: service_healthy}
      node-3: {condition: service_healthy}
    environment:
      APICURIO_STORAGE_KIND: "kafkasql"
      APICURIO_KAFKASQL_BOOTSTRAP_SERVERS: "node-1:9092,node-2:9092,node-3:9092"
      # Refuses a schema that cannot read the records of the previous version.
      APICURIO_RULES_GLOBAL_COMPATIBILITY: "BACKWARD"
    ports:
      - "127.0.0.1:${HIGHWATER_REGISTRY_PORT:-8081}:8080"

  node-1: *node
  node-2: *node
  node-3: *node
