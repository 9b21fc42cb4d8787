FROM debian:12-slim
RUN apt-get update && apt-get install --yes --no-install-recommends \
    etcd-server haproxy patroni postgresql-15 python3-etcd \
    && rm -rf /var/lib/apt/lists/*
RUN install -d -o postgres -g postgres /data
ENV PATH=/usr/lib/postgresql/15/bin:/usr/sbin:/usr/bin
USER postgres
