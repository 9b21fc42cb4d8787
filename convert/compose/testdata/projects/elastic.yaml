services:
  search:
    image: docker.elastic.co/elasticsearch/elasticsearch:8.17.0
    environment:
      node.name: "es-{{.Task.Slot}}"
      discovery.seed_hosts: tasks.search
      ES_JAVA_OPTS: -Xms1g -Xmx1g
    ulimits:
      memlock: {soft: -1, hard: -1}
      nofile: 65536
    cap_add: [IPC_LOCK]
    deploy:
      replicas: 3
      endpoint_mode: dnsrr
      placement: {max_replicas_per_node: 1}
