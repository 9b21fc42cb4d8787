services:
  db:
    image: busybox
    # The file appears only after a failed health check, so web finds it only if it waited.
    command: [sh, -c, "trap exit TERM; until rm /probed; do sleep 0.1; done 2>/dev/null; echo ready >/data/state; sleep 1d & wait"]
    healthcheck: {test: "touch /probed; test -s /data/state", interval: 500ms, retries: 60}
    volumes: ["data:/data"]
    networks: [back]
  web:
    build: {context: app, args: {TEXT: composed}}
    command: [sh, -c, "trap exit TERM; httpd -p 80; echo db is $$(cat /data/state); sleep 1d & wait"]
    depends_on:
      db: {condition: service_healthy}
    ports: ["127.0.0.1::80"]
    volumes: ["./site:/www/site:ro", "data:/data:ro"]
    networks: [back]
    secrets: [token]
    configs: [{source: motd, target: /lib/motd}] # /lib is a symbolic link
    develop:
      watch:
        - {path: app/src, action: sync, target: /www/src}
        - {path: app/Dockerfile, action: rebuild}
networks:
  back: {driver: bridge}
volumes:
  data: {}
secrets:
  token: {environment: NAME}
configs:
  motd: {content: "welcome\n"}
