# Prometheus in compose.yaml. The alerts need a job for each cluster, with "regatta" in its name.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [rules.yml]

scrape_configs:
  - job_name: regatta-hub
    static_configs:
      - targets: ["hub1:8079", "hub2:8079", "hub3:8079"]
  - job_name: regatta-follower
    static_configs:
      - targets: ["follower:8079"]
