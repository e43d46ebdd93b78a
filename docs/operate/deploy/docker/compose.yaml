# Three nodes on one machine, for trying things out: docker compose up --build --wait
# They trust every client, so their ports are published on loopback only.
name: phantomdb

x-node: &node
  image: phantomdb
  pull_policy: never
  command:
    - start
    - --insecure
    - --network=shared
    - --memory=256MiB
    - --sql-memory=512MiB
    - --join=n1:7400,n2:7400,n3:7400
    - --listen-peer=0.0.0.0:7400
    - --listen-pg=0.0.0.0:5432
    - --listen-admin=0.0.0.0:8008
  restart: on-failure
  stop_grace_period: 30s
  healthcheck:
    test:
      - CMD
      - python
      - -c
      - import urllib.request; urllib.request.urlopen("http://127.0.0.1:8008/readiness")
    interval: 5s
    timeout: 3s
    start_period: 60s

services:
  n1:
    <<: *node
    build:
      context: ../../../..
      dockerfile: docs/operate/deploy/docker/Dockerfile
    environment: {PHANTOMDB_NAME: n1}
    ports: ["127.0.0.1:5001:5432", "127.0.0.1:8001:8008"]
    volumes: ["n1:/var/lib/phantomdb"]
  n2:
    <<: *node
    environment: {PHANTOMDB_NAME: n2}
    ports: ["127.0.0.1:5002:5432", "127.0.0.1:8002:8008"]
    volumes: ["n2:/var/lib/phantomdb"]
  n3:
    <<: *node
    environment: {PHANTOMDB_NAME: n3}
    ports: ["127.0.0.1:5003:5432", "127.0.0.1:8003:8008"]
    volumes: ["n3:/var/lib/phantomdb"]

volumes:
  n1:
  n2:
  n3:
