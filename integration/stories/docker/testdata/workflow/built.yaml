services:
  web:
    build: .
    init: true
    ports: ["8083:3000"]
    deploy:
      update_config: {monitor: 1s}
