services:
  primary:
    image: redis:8
    command: [redis-server, --save, "", --appendonly, "yes"]
    sysctls: {net.core.somaxconn: 4096}
  replica:
    image: redis:8
    command: redis-server --replicaof leader 6379
    links: ["primary:leader"]
    deploy: {replicas: 2}
