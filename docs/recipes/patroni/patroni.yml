scope: postgres

restapi:
  listen: 0.0.0.0:8008

# Patroni caches the addresses of etcd's members, which change with each update. The service's virtual IP does not.
etcd3:
  hosts: [etcd:2379]
  use_proxies: true

# This section applies only to the first start. Afterward, use "patronictl edit-config".
bootstrap:
  initdb: [data-checksums, encoding: UTF8, locale: C.UTF-8]
  dcs:
    # A failover starts when the primary's lease has expired. Keep loop_wait + 2 * retry_timeout <= ttl.
    ttl: 20
    loop_wait: 2
    retry_timeout: 9
    # A commit waits for every running replica, and for at least one.
    synchronous_mode: true
    synchronous_mode_strict: true
    synchronous_node_count: 2
    postgresql:
      use_pg_rewind: true
      parameters:
        wal_keep_size: 1GB
        # Commits wait this long for a replica whose node has failed.
        wal_sender_timeout: 10s
        wal_receiver_timeout: 10s

postgresql:
  listen: 0.0.0.0:5432
  data_dir: /data/postgres
  pgpass: /tmp/pgpass
  use_unix_socket: true
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator}
  parameters:
    unix_socket_directories: /tmp
  pg_hba:
    - local all all peer
    - host all all all scram-sha-256
    - host replication replicator all scram-sha-256
