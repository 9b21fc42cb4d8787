FROM busybox:latest
RUN mkdir /www && wget -O /www/index.html http://www.outside.example/
COPY serve /
CMD ["sh", "/serve"]
