services:
  collector:
    image: fluent/fluentd:v1.18
    ports: [{target: 24224, published: 24224, mode: host}]
    deploy: {mode: global}
  app:
    image: httpd:2.4
    logging:
      driver: fluentd
      options: {fluentd-async: "true", mode: non-blocking, max-buffer-size: 4m, tag: httpd.access}
