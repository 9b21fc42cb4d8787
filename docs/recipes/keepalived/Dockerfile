FROM debian:12-slim
RUN apt-get update && apt-get install --yes --no-install-recommends \
    curl keepalived \
    && rm -rf /var/lib/apt/lists/*
ENV PATH=/usr/sbin:/usr/bin
