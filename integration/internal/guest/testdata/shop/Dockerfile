FROM busybox:latest
RUN wget -T 120 -O /large http://www.outside.example/large && mkdir /www && wc -c </large >/www/index.html
CMD ["httpd", "-f", "-h", "/www"]
