# PostgreSQL with synchronous replication and automatic failover, on three nodes.
services:
  etcd:
    image: patroni:15
    command: [etcd]
    hostname: etcd-{{.Task.Slot}}
    environment:
      ETCD_NAME: etcd-{{.Task.Slot}}
      ETCD_DATA_DIR: /data/etcd
      ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd-{{.Task.Slot}}:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd-{{.Task.Slot}}:2379
      ETCD_INITIAL_CLUSTER: etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380,etcd-3=http://etcd-3:2380
      ETCD_AUTO_COMPACTION_RETENTION: 1h
    networks: [members]
    volumes: ["data:/data"]
    # During a graceful stop, etcd returns an error that Patroni does not retry, and the primary demotes itself. Patroni
    # does retry after a broken connection, and etcd has synced every acknowledged write.
    stop_signal: SIGKILL
    deploy:
      replicas: 3
      placement: {max_replicas_per_node: 1}
    x-muster:
      readiness: {http: 2379/health, interval: 2s}
      drain_timeout: 0s

  postgres:
    image: patroni:15
    build: .
    command:
      - sh
      - -ec
      - |
        PATRONI_SUPERUSER_PASSWORD=$$(cat /run/secrets/postgres-password)
        PATRONI_REPLICATION_PASSWORD=$$(cat /run/secrets/replication-password)
        export PATRONI_SUPERUSER_PASSWORD PATRONI_REPLICATION_PASSWORD
        exec patroni /etc/patroni.yml
    init: true
    hostname: postgres-{{.Task.Slot}}
    environment:
      PATRONI_NAME: postgres-{{.Task.Slot}}
      PATRONI_POSTGRESQL_CONNECT_ADDRESS: postgres-{{.Task.Slot}}:5432
      PATRONI_RESTAPI_CONNECT_ADDRESS: postgres-{{.Task.Slot}}:8008
      PATRONICTL_CONFIG_FILE: /etc/patroni.yml
      PGHOST: /tmp
    configs: [{source: patroni, target: /etc/patroni.yml}]
    secrets: [postgres-password, replication-password]
    networks: [members]
    volumes: ["data:/data"]
    shm_size: 256m
    stop_grace_period: 2m
    depends_on: [etcd]
    deploy:
      replicas: 3
      placement: {max_replicas_per_node: 1}
    x-muster:
      # Passes on the primary, and on a replica that has caught up and is synchronous. An update therefore stops the
      # next member only when the previous one could take over.
      readiness: {http: 8008/read-only-sync, interval: 2s, retries: 10}
      drain_timeout: 0s

  primary:
    image: patroni:15
    command: [haproxy, -f, /etc/haproxy.cfg]
    init: true
    configs: [{source: haproxy, target: /etc/haproxy.cfg}]
    networks: [members, clients]
    deploy:
      replicas: 2
      placement: {max_replicas_per_node: 1}
    x-muster:
      readiness: {tcp: 5432}

networks:
  # etcd and Patroni's API have no authentication. Attach no other service to this network.
  members:
  clients:

volumes:
  data: {name: "{{.Service.Name}}-{{.Task.Slot}}"}

configs:
  patroni: {file: patroni.yml}
  haproxy: {file: haproxy.cfg}

secrets:
  postgres-password: {external: true}
  replication-password: {external: true}
