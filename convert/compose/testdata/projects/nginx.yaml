services:
  web_server:
    image: nginx:latest
    ports: ["8007:80"]
    volumes: ["./files/conf.d:/etc/nginx/conf.d:ro"]
  back_end:
    image: example/backend
    build: {context: ./backend, dockerfile: Dockerfile}
