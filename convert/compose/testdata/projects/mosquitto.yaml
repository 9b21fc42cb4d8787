services:
  broker:
    image: eclipse-mosquitto:2
    networks: [things]
    logging: {driver: none}
networks:
  things: {driver: bridge}
