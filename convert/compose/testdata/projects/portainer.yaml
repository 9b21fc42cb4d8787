version: "3.2"
services:
  agent:
    image: portainer/agent:lts
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock
    networks: [agents]
    deploy:
      mode: global
      placement:
        constraints: [node.platform.os == linux]
  ui:
    image: portainer/portainer-ce:lts
    command: -H tcp://tasks.agent:9001 --tlsskipverify
    ports: ["9443:9443", "8004:8000"]
    networks: [agents]
networks:
  agents: {driver: overlay, attachable: true}
