x-app: &app
  image: nextcloud:31-fpm
  restart: always
  env_file: files/app.env
  volumes: ["html:/var/www/html:z"]
services:
  app: *app
  cron:
    <<: *app
    entrypoint: /cron.sh
volumes:
  html:
