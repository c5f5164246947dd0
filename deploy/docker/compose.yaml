# Three members, Prometheus and Grafana on one host, for development. See docs/operations/containers.md.
#
#   docker compose -f deploy/docker/compose.yaml up --detach --wait
#
# There is no TLS and no authentication, so all ports are published on the loopback address only.
name: metastore

x-container: &container
  build:
    context: ../..
    dockerfile: deploy/docker/Dockerfile
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  mem_limit: 1g
  stop_grace_period: 30s

x-member: &member
  <<: *container
  environment:
    ETCD_DATA_DIR: /var/lib/metastore/data
    ETCD_INITIAL_CLUSTER: n1=http://n1:2380,n2=http://n2:2380,n3=http://n3:2380
    ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
    ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
    ETCD_LISTEN_METRICS_URLS: http://0.0.0.0:2381
    ETCD_AUTO_COMPACTION_RETENTION: 1h
    ETCD_METRICS: extensive
    METASTORE_REJOIN: "true"

services:
  n1:
    <<: *member
    command: [--name=n1, "--initial-advertise-peer-urls=http://n1:2380", "--advertise-client-urls=http://n1:2379"]
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["n1:/var/lib/metastore"]
  n2:
    <<: *member
    command: [--name=n2, "--initial-advertise-peer-urls=http://n2:2380", "--advertise-client-urls=http://n2:2379"]
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["n2:/var/lib/metastore"]
  n3:
    <<: *member
    command: [--name=n3, "--initial-advertise-peer-urls=http://n3:2380", "--advertise-client-urls=http://n3:2379"]
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["n3:/var/lib/metastore"]

  # This service starts only with --profile archive. ARCHIVE_RECIPIENT is the public key from metastore archive keygen.
  archiver:
    <<: *container
    profiles: [archive]
    depends_on: [n1, n2, n3]
    command:
      - metastore
      - archive
      - run
      - ${ARCHIVE_URL:-/var/lib/metastore/archive}
      - --encrypt-to=${ARCHIVE_RECIPIENT:-}
      - --endpoints=n1:2379,n2:2379,n3:2379
      - --spool=/var/lib/metastore/spool
      - --metrics-addr=0.0.0.0:2382
    environment: [AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN, AWS_REGION, AWS_DEFAULT_REGION, AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_S3,
      AWS_S3_ADDRESSING_STYLE, AWS_SERVER_SIDE_ENCRYPTION, AWS_SSE_KMS_KEY_ID, HTTPS_PROXY, NO_PROXY]
    # This replaces the image's check, which is for a member.
    healthcheck:
      test: [CMD, metastore, archive, status, "${ARCHIVE_URL:-/var/lib/metastore/archive}"]
      interval: 5m
      start_period: 5m
      start_interval: 5s
      timeout: 1m
    volumes: ["archiver:/var/lib/metastore"]

  prometheus:
    image: docker.io/prom/prometheus:v3.5.0
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yaml:/etc/prometheus/prometheus.yml:ro
      - ../kubernetes/files/alerts.yaml:/etc/prometheus/alerts.yaml:ro
      - prometheus:/prometheus

  grafana:
    image: docker.io/grafana/grafana:12.1.0
    restart: unless-stopped
    depends_on: [prometheus]
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/metastore.json
    volumes:
      - ./grafana/datasources.yaml:/etc/grafana/provisioning/datasources/metastore.yaml:ro
      - ./grafana/dashboards.yaml:/etc/grafana/provisioning/dashboards/metastore.yaml:ro
      - ../grafana/dashboard.json:/etc/grafana/dashboards/metastore.json:ro

volumes:
  n1:
  n2:
  n3:
  archiver:
  prometheus:
