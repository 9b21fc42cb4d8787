services:
  web:
    image: ghcr.io/mastodon/mastodon:v4.3
    env_file: [files/app.env]
    environment: {LOG_LEVEL: warn}
    command: bash -c "rm -f tmp/pids/server.pid; bundle exec puma"
    networks: [outer, inner]
  sidekiq:
    image: ghcr.io/mastodon/mastodon:v4.3
    command: bundle exec sidekiq
    healthcheck: {disable: true}
    networks: [inner]
networks:
  outer: {labels: [zone=public]}
  inner: {internal: true}
