name: dev
services:
  web:
    build: .
    init: true
    ports: ["8081:3000"]
    volumes: ["./site:/app/public:ro"]
    networks: [back]
  probe:
    image: busybox
    command: [wget, -qO-, "http://web:3000/"]
    profiles: [tools]
    networks: [back]
networks:
  back: {driver: bridge}
