version: "3.8"
services:
  wordpress:
    image: wordpress:6-apache
    ports: ["8001:80"]
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    volumes: ["content:/var/www/html/wp-content"]
    depends_on: [db]
  db:
    image: mariadb:11
    command: --max-connections=200 --character-set-server=utf8mb4
    environment:
      - MARIADB_ROOT_PASSWORD_FILE=/run/secrets/db_password
    secrets: [db_password]
    volumes: ["db:/var/lib/mysql"]
volumes:
  content:
  db:
secrets:
  db_password:
    file: ./files/password.txt
