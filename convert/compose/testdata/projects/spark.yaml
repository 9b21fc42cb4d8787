services:
  master:
    image: spark:4
    networks:
      cluster: {ipv4_address: 172.28.0.10}
  worker:
    image: spark:4
    working_dir: /opt/spark/work-dir
    networks: [cluster]
    deploy:
      resources:
        limits: {cpus: "2", memory: 4gb, pids: 2048}
networks:
  cluster:
    ipam:
      driver: default
      config: [{subnet: 172.28.0.0/24}]
