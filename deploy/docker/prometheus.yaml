# The configuration of Prometheus in compose.yaml.
global:
  scrape_interval: 5s
  evaluation_interval: 15s
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: metastore
    static_configs:
      - targets: ["n1:2381", "n2:2381", "n3:2381"]
  # The archiver is optional. Its name resolves only while it runs.
  - job_name: metastore-archiver
    dns_sd_configs:
      - { names: [archiver], type: A, port: 2382 }
