services:
  proxy:
    image: traefik:v3
    command:
      - --providers.swarm.exposedByDefault=false
      - --entrypoints.web.address=:80
    ports:
      - {target: 80, published: 8003, mode: host}
      - {target: 443, published: 8443, protocol: udp, mode: host}
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro"]
    networks: [public]
    deploy:
      mode: global
  whoami:
    image: traefik/whoami
    networks: [public]
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.who.rule=Host(`who.example.com`) && PathPrefix(`/`)
        - traefik.http.middlewares.auth.basicauth.users=admin:$$apr1$$salt$$hash
networks:
  public: {name: traefik-public, attachable: true}
