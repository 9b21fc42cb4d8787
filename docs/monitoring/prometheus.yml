# Scrapes a muster cluster; see ../guides/monitoring.md. Paths are relative to this file.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: muster
    scheme: https
    authorization:
      credentials_file: metrics.token
    tls_config:
      ca_file: muster-ca.pem
      server_name: muster-node # every node's certificate is valid for this name
    static_configs:
      - targets: ["192.0.2.10:9323", "192.0.2.11:9323"] # every node
