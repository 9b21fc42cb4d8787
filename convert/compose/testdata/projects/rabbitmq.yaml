services:
  broker:
    image: rabbitmq:4-management
    secrets:
      - {source: cookie, target: /var/lib/rabbitmq/.erlang.cookie, uid: "999", gid: "999", mode: 0600}
    healthcheck:
      test: rabbitmq-diagnostics -q ping || exit 1
      interval: 30s
      timeout: 10s
      retries: 5
secrets:
  cookie: {file: files/password.txt, name: erlang-cookie-v2}
