services:
  node:
    image: minio/minio
    hostname: "minio{{.Task.Slot}}"
    command: server --console-address ":9001" http://minio{1...4}/data
    volumes: ["data:/data"]
    deploy:
      replicas: 4
      placement:
        preferences: [{spread: node.labels.rack}]
volumes:
  data:
    name: "minio-{{.Task.Slot}}"
