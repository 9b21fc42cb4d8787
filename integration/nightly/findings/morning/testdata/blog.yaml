# The variable makes the service fill its node's disk.
services:
  uploads:
    image: busybox
    init: true
    environment: {THUMBNAIL_BYTES: "${THUMBNAIL_BYTES:-0}"}
    volumes: ["media:/media"]
    command: [sh, -c, 'while sleep 1; do head -c "$$THUMBNAIL_BYTES" /dev/zero >> /media/thumbnails; done']
    deploy:
      placement: {constraints: [node.role == worker]}

volumes:
  media:
