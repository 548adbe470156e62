# A cluster of three nodes, a follower cluster, Prometheus and Grafana, for one machine:
#
#   docker compose -f deploy/compose/compose.yaml up --wait
#
# There is no TLS and no ACL file, so every port is published on 127.0.0.1 only, and rejects the
# host names of other sites (DNS rebinding). See docs/install.md.
name: regatta

x-node: &node
  image: regatta
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 45s  # requests in flight have 30 s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  healthcheck:  # the image's check, more often
    interval: 5s

x-node-environment: &node-environment
  REGATTA_LOG_LEVEL: INFO
  REGATTA_API_ADDRESS: http://:8443
  REGATTA_API_CHECK_HOSTS: "true"
  REGATTA_API_ALLOWED_HOSTS: hub1,hub2,hub3,follower
  REGATTA_CLIENT_ADDRESS: http://localhost:8443  # for `docker compose exec hub1 regatta status`

x-hub-environment: &hub-environment
  <<: *node-environment
  REGATTA_MEMBERLIST_CLUSTER_NAME: hub
  REGATTA_RAFT_INITIAL_MEMBERS: 1=hub1:5012,2=hub2:5012,3=hub3:5012
  REGATTA_RAFT_LISTEN_ADDRESS: 0.0.0.0:5012

services:
  hub1:
    <<: *node
    build: ../..
    command: [--raft.node-id=1, "--raft.address=hub1:5012"]
    environment: *hub-environment
    ports: ["127.0.0.1:8441:8443", "127.0.0.1:8071:8079"]
    volumes: ["hub1:/data"]

  hub2:
    <<: *node
    command: [--raft.node-id=2, "--raft.address=hub2:5012"]
    environment: *hub-environment
    ports: ["127.0.0.1:8442:8443", "127.0.0.1:8072:8079"]
    volumes: ["hub2:/data"]

  hub3:
    <<: *node
    command: [--raft.node-id=3, "--raft.address=hub3:5012"]
    environment: *hub-environment
    ports: ["127.0.0.1:8443:8443", "127.0.0.1:8073:8079"]
    volumes: ["hub3:/data"]

  follower:
    <<: *node
    command:
      - --memberlist.cluster-name=follower
      - --api.advertise-address=http://follower:8443
      - --replication.leader-address=http://hub1:8443,http://hub2:8443,http://hub3:8443
    environment: *node-environment
    ports: ["127.0.0.1:8444:8443", "127.0.0.1:8074:8079"]
    volumes: ["follower:/data"]
    depends_on:
      hub1: {condition: service_healthy}
      hub2: {condition: service_healthy}
      hub3: {condition: service_healthy}

  # Not published, since it accepts any host name. Grafana shows its data and alerts.
  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    stop_grace_period: 1m
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:9090/-/ready"]
      interval: 5s
      start_period: 1m
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../prometheus/rules.yml:/etc/prometheus/rules.yml:ro
      - prometheus:/prometheus

  grafana:
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    stop_grace_period: 30s
    environment:
      GF_SERVER_DOMAIN: localhost
      GF_SERVER_ENFORCE_DOMAIN: "true"
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/regatta.json
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:3000/api/health"]
      interval: 5s
      start_period: 2m
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./grafana-datasources.yml:/etc/grafana/provisioning/datasources/regatta.yml:ro
      - ./grafana-dashboards.yml:/etc/grafana/provisioning/dashboards/regatta.yml:ro
      - ../grafana/regatta.json:/etc/grafana/dashboards/regatta.json:ro
      - grafana:/var/lib/grafana
    depends_on:
      prometheus: {condition: service_healthy}

volumes:
  hub1:
  hub2:
  hub3:
  follower:
  prometheus:
  grafana:
