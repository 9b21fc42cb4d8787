FROM busybox:latest
RUN timeout 600 wget -O /large http://www.outside.example/large && mkdir /www && wc -c </large >/www/index.html
CMD ["httpd", "-f", "-h", "/www"]
