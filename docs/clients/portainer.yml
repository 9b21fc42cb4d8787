# A stack with Portainer on port 9443, and its agent on each node. See ../guides/integrations.md.
services:
  agent:
    image: portainer/agent:lts
    volumes:
      - /run/muster/docker.sock:/var/run/docker.sock
      - /var/lib/muster/volumes:/var/lib/docker/volumes
    deploy:
      mode: global

  portainer:
    image: portainer/portainer-ce:lts
    command: [-H, "tcp://tasks.agent:9001", --tlsskipverify]
    ports: ["9443:9443"]
    volumes:
      - data:/data
    deploy:
      placement:
        constraints: [node.role == manager]

volumes:
  data:
