services:
  web:
    image: registry.example.com:5000/shop/web:2025.1
    entrypoint: [tini, --]
    command: gunicorn shop.wsgi --bind '0.0.0.0:8000'
    volumes: ["static:/app/static:cached"]
    healthcheck:
      test: [CMD, curl, -f, "http://localhost:8000/health"]
      interval: 1m30s
volumes:
  static:
    driver_opts: {type: none, o: bind, device: /srv/static}
