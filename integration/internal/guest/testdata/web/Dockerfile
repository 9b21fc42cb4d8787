FROM busybox:latest
RUN grep muster-default /proc/self/attr/current && mkdir /www && wget -O /www/index.html http://www.outside.example/
COPY serve /
CMD ["sh", "/serve"]
