version: "3.4"
services:
  caddy:
    image: caddy:2
    volumes:
      - ./files/app.conf:/etc/caddy/Caddyfile:ro
      - certificates:/data
volumes:
  certificates:
    external:
      name: caddy-certificates
