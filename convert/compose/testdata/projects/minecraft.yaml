services:
  server:
    image: itzg/minecraft-server
    tty: true
    stdin_open: true
    environment: {EULA: "TRUE", MOTD: "Grüße: §aonline"}
    deploy: {replicas: 0}
