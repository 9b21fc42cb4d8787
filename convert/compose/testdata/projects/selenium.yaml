services:
  hub:
    image: selenium/hub:4
    ports: ["4442-4444:4442-4444"]
    deploy: {endpoint_mode: vip}
  chrome:
    image: selenium/node-chrome:4
    entrypoint: bash -c 'SE_OPTS="--host $$HOSTNAME" /opt/bin/entry_point.sh'
    volumes: ["/dev/shm:/dev/shm"]
    deploy:
      replicas: 5
      placement:
        constraints: [node.role != manager, engine.labels.disk==ssd]
