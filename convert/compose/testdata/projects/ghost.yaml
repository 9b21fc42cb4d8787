version: "3.1"
services:
  blog:
    image: ghost:5-alpine
    restart: on-failure:5
    environment:
      url: ${GHOST_SITE_URL-https://blog.example.com}
      database__connection__port: 3306
