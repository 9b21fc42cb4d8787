# A stack with Prometheus on port 9090 of every node, without a login. See ../guides/integrations.md.
services:
  prometheus:
    image: prom/prometheus:v2.42.0
    command: [--config.file=/discovery.yml, --storage.tsdb.path=/prometheus]
    user: root # to open the socket
    ports: ["9090:9090"]
    networks: [proxy]
    configs:
      - {source: discovery, target: /discovery.yml}
    volumes:
      - /run/muster/docker.sock:/var/run/docker.sock
      - data:/prometheus
    deploy:
      placement:
        constraints: [node.role == manager]

configs:
  discovery:
    file: discovery.yml
networks:
  proxy:
    external: true
volumes:
  data:
