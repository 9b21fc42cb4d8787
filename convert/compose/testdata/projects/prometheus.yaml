services:
  server:
    image: prom/prometheus
    user: "65534:65534"
    configs:
      - {source: rules, target: /etc/prometheus/rules.yml}
    deploy:
      resources:
        limits: {cpus: "0.7", memory: 2048M}
        reservations: {cpus: "0.1", memory: 128M}
  node-exporter:
    image: quay.io/prometheus/node-exporter
    hostname: "{{.Node.Hostname}}"
    command: ["--path.rootfs=/host", "--collector.filesystem.mount-points-exclude=^/(sys|proc)($$|/)"]
    volumes: ["/:/host:ro,rslave"]
    deploy: {mode: global}
configs:
  rules: {file: files/app.conf}
