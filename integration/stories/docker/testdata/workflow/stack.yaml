services:
  web:
    image: ${IMAGE}
    init: true
    ports: ["8082:3000"]
    deploy:
      update_config: {failure_action: rollback, monitor: 2s}
