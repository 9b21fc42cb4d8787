FROM busybox
WORKDIR /app
COPY package*.json ./
RUN cat package.json >installed
COPY public public
EXPOSE 3000
CMD httpd -f -p 3000 -h public
