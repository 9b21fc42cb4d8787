# A stack with Traefik on port 80 of every node. See ../guides/integrations.md.
services:
  traefik:
    image: traefik:v3.7
    command:
      - --entrypoints.web.address=:80
      - --providers.swarm.network=proxy
      - --providers.swarm.exposedByDefault=false
      - --providers.swarm.refreshSeconds=15s
      - --providers.providersThrottleDuration=100ms
      - --global.checkNewVersion=false
    ports: ["80:80"]
    networks: [proxy]
    volumes:
      - /run/muster/docker.sock:/var/run/docker.sock
    deploy:
      placement:
        constraints: [node.role == manager]

networks:
  proxy:
    external: true
