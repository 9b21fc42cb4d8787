version: "3.9"
services:
  ballot:
    image: example/ballot
    ports: ["8002:80"]
    networks: [front]
    deploy:
      replicas: 2
      update_config: {parallelism: 2, delay: 10s}
  queue:
    image: redis:alpine
    networks: [front]
  counter:
    image: example/counter
    networks: [front, back]
    deploy:
      restart_policy: {condition: on-failure, delay: 10s, max_attempts: 3, window: 120s}
  db:
    image: postgres:17-alpine
    networks: [back]
    deploy:
      placement:
        constraints: [node.role == manager]
networks:
  front:
  back:
    internal: true
