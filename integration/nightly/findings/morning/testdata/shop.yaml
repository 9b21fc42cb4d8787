# Each variable switches on one fault.
services:
  web:
    image: busybox
    init: true
    environment: {DELAY: "${DELAY:-0}"}
    command:
      - sh
      - -c
      - |
        mkdir -p /www/cgi-bin
        printf '#!/bin/sh\nsleep %s\necho\necho ok\n' "$$DELAY" > /www/cgi-bin/index.cgi
        chmod +x /www/cgi-bin/index.cgi
        exec httpd -f -h /www
    deploy:
      replicas: 2
      placement: {constraints: [node.role == manager]}
      update_config: {order: start-first}
    x-muster:
      routes: [{host: shop.test, port: 80, tls: "off"}]

  cache:
    image: busybox
    init: true
    environment: {ENTRY_BYTES: "${ENTRY_BYTES:-0}"}
    # tail keeps the one endless line in memory.
    command: [sh, -c, 'while head -c "$$ENTRY_BYTES" /dev/zero; do sleep 1; done | tail']
    deploy:
      placement: {constraints: [node.role == manager]}
      resources: {limits: {memory: 64M}}

  mailer:
    image: busybox
    init: true
    environment: {QUEUE: "${QUEUE:-old}"}
    volumes: ["spool:/spool"]
    command:
      - sh
      - -c
      - |
        [ "$$QUEUE" = new ] || exec sleep 1d
        if [ -e /spool/lock ]; then echo 'the lock file exists'; exit 1; fi
        touch /spool/lock
        sleep 30
        printf 'PANIC: \033[31m<b>unknown queue</b>\n'
        exit 2
    deploy:
      placement: {constraints: [node.role == manager]}
      restart_policy: {delay: 1s}

volumes:
  spool:
