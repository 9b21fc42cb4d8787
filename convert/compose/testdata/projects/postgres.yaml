services:
  db:
    image: postgres:17
    stop_signal: SIGINT
    oom_score_adj: -900
    volumes:
      - {type: volume, source: data, target: /var/lib/postgresql/data, volume: {nocopy: true}}
      - {type: tmpfs, target: /dev/shm, tmpfs: {size: 268435456}}
    healthcheck:
      test: [CMD-SHELL, "pg_isready -U $${POSTGRES_USER}"]
      start_period: 1m
      start_interval: 2s
volumes:
  data:
    labels: {backup: nightly}
