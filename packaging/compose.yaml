# Three nodes, each in a container of its own and without TLS. Create the secrets once, and start them:
#
#   test -e .env || printf 'CLUSTER_ID=%s\nCLUSTER_SECRET=%s\nSECRETS_KEY=%s\nUNDERPIN_PASSWORD=%s\n' \
#     $(openssl rand -hex 16) $(openssl rand -hex 32) $(openssl rand -hex 32) $(openssl rand -hex 16) > .env
#   docker compose up --wait
#
# SECRETS_KEY seals the secrets of access keys, so never replace it. If the nodes already have a key
# from a file of your own, it must be that key.
#
# Other containers of this project connect to underpin-1, underpin-2 and underpin-3, and log in as
# "default". See docs/guide/containers.md.
x-node: &node
  image: localhost/underpin:latest
  restart: unless-stopped
  stop_grace_period: 30s
  entrypoint: ["sh", "-ec"]
  # An empty volume is formatted only if the other nodes confirm that this node is new.
  command:
    - |
      (umask 077 && echo "$$CLUSTER_SECRET" > /tmp/secret && echo "$$SECRETS_KEY" > /tmp/key)
      underpin node bootstrap --config /dev/null &
      trap 'kill $$!; wait; exit 1' TERM
      wait $$!
      exec underpin server --config /dev/null

# Each setting of the configuration file is also a variable UNDERPIN_SECTION__KEY.
x-settings: &settings
  CLUSTER_SECRET: ${CLUSTER_SECRET:?create .env as compose.yaml describes}
  SECRETS_KEY: ${SECRETS_KEY:?add to .env the key that the nodes have, or a new one only if they have none}
  UNDERPIN_CLUSTER__ID: ${CLUSTER_ID:?create .env as compose.yaml describes}
  UNDERPIN_AUTH__PASSWORD: ${UNDERPIN_PASSWORD:?create .env as compose.yaml describes}
  UNDERPIN_AUTH__LOGIN: required
  UNDERPIN_AUTH__METRICS: login
  UNDERPIN_SECRETS__KEY_FILE: /tmp/key
  UNDERPIN_AUDIT__FILE: /data/node/audit.log
  UNDERPIN_AUDIT__ROTATE_BYTES: 128 MiB
  UNDERPIN_AUDIT__KEY_WRITES: "off"
  # The three nodes share one host, but each would size itself for all of it.
  UNDERPIN_STORAGE__MEMORY_BYTES: ${NODE_MEMORY:-1 GiB}
  UNDERPIN_LIMITS__IO_THREADS: "0"
  UNDERPIN_CLUSTER__SECRET_FILE: /tmp/secret
  UNDERPIN_CLUSTER__PEERS: 1=underpin-1:7400,2=underpin-2:7400,3=underpin-3:7400
  UNDERPIN_NODE__DATA: /data/node
  UNDERPIN_LISTEN__PEER: 0.0.0.0:7400
  UNDERPIN_LISTEN__RESP: 0.0.0.0:6379
  UNDERPIN_LISTEN__ZOOKEEPER: 0.0.0.0:2181
  UNDERPIN_LISTEN__MYSQL: 0.0.0.0:3306
  UNDERPIN_LISTEN__KAFKA: 0.0.0.0:9092
  UNDERPIN_LISTEN__S3: 0.0.0.0:9000
  UNDERPIN_LISTEN__GRPC: 0.0.0.0:8081
  UNDERPIN_LISTEN__THRIFT: 0.0.0.0:9190
  UNDERPIN_LISTEN__HTTP: 0.0.0.0:7480
  UNDERPIN_LISTEN__HTTP_OPEN_TO: anyone
  UNDERPIN_SQL__ACCOUNT_HOSTS: enforce
  # These two serve the command line, as in `docker compose exec underpin-1 underpin status`.
  UNDERPIN_ENDPOINT: underpin-1:6379,underpin-2:6379,underpin-3:6379
  UNDERPIN_PASSWORD: ${UNDERPIN_PASSWORD}

services:
  underpin-1:
    <<: *node
    environment:
      <<: *settings
      UNDERPIN_NODE__ID: "1"
      UNDERPIN_LISTEN__RESP_ADVERTISED: underpin-1:6379
    volumes: ["data-1:/data"]
    ports:
      - 127.0.0.1:6379:6379
      - 127.0.0.1:3306:3306
      - 127.0.0.1:9000:9000
      - 127.0.0.1:7480:7480
  underpin-2:
    <<: *node
    environment:
      <<: *settings
      UNDERPIN_NODE__ID: "2"
      UNDERPIN_LISTEN__RESP_ADVERTISED: underpin-2:6379
    volumes: ["data-2:/data"]
  underpin-3:
    <<: *node
    environment:
      <<: *settings
      UNDERPIN_NODE__ID: "3"
      UNDERPIN_LISTEN__RESP_ADVERTISED: underpin-3:6379
    volumes: ["data-3:/data"]

volumes:
  data-1:
  data-2:
  data-3:
