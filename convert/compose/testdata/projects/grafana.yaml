x-logging: &logging
  driver: json-file
  options: {max-size: 10m, max-file: "3", tag: "{{.Name}}"}
services:
  grafana:
    image: grafana/grafana:${GRAFANA_RELEASE:-12.0.0}
    logging: *logging
    ports: [3000]
  loki:
    image: grafana/loki
    logging: *logging
    configs: [loki.yaml]
configs:
  loki.yaml: {file: files/app.conf, labels: {owner: monitoring}}
