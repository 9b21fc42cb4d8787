version: "3"
services:
  server:
    image: gitea/gitea:1.24
    container_name: gitea
    restart: unless-stopped
    environment: [USER_UID=1000, GITEA__server__SSH_PORT=2222]
    volumes:
      - /srv/gitea:/data
      - /etc/localtime:/etc/localtime:ro
    ports: ["8005:3000", "2222:22"]
