FROM busybox AS build
ARG TEXT=default
COPY . /context
RUN test ! -e /context/notes && echo $TEXT >/built

FROM busybox
WORKDIR /www
COPY --from=build /built index.html
COPY src src
EXPOSE 80
CMD trap exit TERM; httpd -p 80; echo listening; sleep 1d & wait
