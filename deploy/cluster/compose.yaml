# docker compose -f deploy/cluster/compose.yaml up
#
# Three NATS servers and three brokers, at http://127.0.0.1:7001, :7002 and :7003. On real machines: one of each on every machine.
x-nats: &nats
  image: nats:2.15.4
  restart: always
  command: [--config, /etc/nats.conf, --routes, "nats://nats-1:6222,nats://nats-2:6222,nats://nats-3:6222"]
x-broker: &broker # Built by the service `create`.
  image: lanemq
  pull_policy: never
  stop_grace_period: 60s
  restart: always
  depends_on:
    create: { condition: service_completed_successfully }
x-environment: &environment
  LANEMQ_CLUSTER: nats://nats-1:4222,nats://nats-2:4222,nats://nats-3:4222
  # Change the secret, and ask for tokens, before others can reach the brokers.
  LANEMQ_CLUSTER_TOKEN: change-me-change-me-change-me-change-me
  LANEMQ_AUTH: "off"
  LANEMQ_OPEN_ACCESS: allowed

services:
  nats-1:
    <<: *nats
    environment: { SERVER_NAME: nats-1 }
    volumes: ["nats-1:/data", "../kubernetes/cluster/nats.conf:/etc/nats.conf:ro"]
  nats-2:
    <<: *nats
    environment: { SERVER_NAME: nats-2 }
    volumes: ["nats-2:/data", "../kubernetes/cluster/nats.conf:/etc/nats.conf:ro"]
  nats-3:
    <<: *nats
    environment: { SERVER_NAME: nats-3 }
    volumes: ["nats-3:/data", "../kubernetes/cluster/nats.conf:/etc/nats.conf:ro"]

  # Creates the shared log once NATS is up, unless it exists. nats.conf has `sync_interval: always`.
  create:
    build: ../..
    image: lanemq
    pull_policy: build
    depends_on: [nats-1, nats-2, nats-3]
    environment: *environment
    healthcheck: { disable: true }
    command: [sh, -c, "until lanemq cluster create --assume-sync; do sleep 1; done"]

  broker-1:
    <<: *broker
    ports: ["127.0.0.1:7001:6632"]
    volumes: ["broker-1:/data"]
    environment: { <<: *environment, LANEMQ_NODE: b1, LANEMQ_ADVERTISE: "http://broker-1:6632" }
  broker-2:
    <<: *broker
    ports: ["127.0.0.1:7002:6632"]
    volumes: ["broker-2:/data"]
    environment: { <<: *environment, LANEMQ_NODE: b2, LANEMQ_ADVERTISE: "http://broker-2:6632" }
  broker-3:
    <<: *broker
    ports: ["127.0.0.1:7003:6632"]
    volumes: ["broker-3:/data"]
    environment: { <<: *environment, LANEMQ_NODE: b3, LANEMQ_ADVERTISE: "http://broker-3:6632" }

volumes: { nats-1, nats-2, nats-3, broker-1, broker-2, broker-3 }
