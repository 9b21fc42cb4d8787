services:
  db:
    image: mongo:8
    networks: [private]
  express:
    image: mongo-express
    networks: [private]
    ports: ["127.0.0.1:8006:8081"]
networks:
  private:
    driver_opts: {encrypted: ""}
