# Each module compares what it reads back with what is written here, so the service
# sets many options. The tag "never" marks what only later runs do.
- hosts: manager
  gather_facts: false
  collections: [community.docker]
  vars:
    image: "{{ lookup('env', 'REGISTRY') }}/app:1"
  tasks:
    - docker_node: {hostname: node2, labels: {zone: b}}
    - docker_network: {name: back, driver: overlay, attachable: true, appends: true, ipam_config: [subnet: 10.200.0.0/24]}
    - docker_secret: {name: key, data: s3cret}
    - docker_config: {name: page, data: welcome}
    - docker_swarm_service:
        name: web
        image: "{{ image }}"
        replicas: 1
        env: {COLOR: red}
        labels: {tier: web}
        container_labels: {team: shop}
        networks: [{name: back, aliases: [www]}]
        publish: [{published_port: 8080, target_port: 80}]
        secrets: [{secret_name: key, filename: key, uid: "0", gid: "0", mode: 0400}]
        configs: [{config_name: page, filename: /page, mode: 0444}]
        mounts: [{type: volume, source: data, target: /data}, {type: tmpfs, source: "", target: /tmp, tmpfs_size: 1M}]
        hosts: {db: 192.0.2.1}
        dns_search: [example.org]
        cap_add: [CAP_NET_ADMIN]
        healthcheck: {test: [CMD, "true"], interval: 1s, retries: 2}
        limits: {cpus: 0.5, memory: 50M}
        reservations: {memory: 10M}
        logging: {driver: json-file, options: {max-size: 1m}}
        placement: {constraints: [node.labels.zone == b], preferences: [spread: node.labels.zone]}
        restart_config: {condition: on-failure, delay: 1s, max_attempts: 3, window: 1m}
        update_config: {parallelism: 2, order: start-first, failure_action: rollback, max_failure_ratio: 0.1, monitor: 1s}
        rollback_config: {parallelism: 0}
        stop_signal: SIGKILL
        stop_grace_period: 1s
    - docker_stack:
        name: shop
        with_registry_auth: true
        compose: [services: {front: {image: "{{ image }}"}}]

    - tags: [never, read]
      block:
        - {docker_swarm_info: {nodes: true, services: true, tasks: true}, register: swarm}
        - {docker_node_info: {self: true}, register: node}
        - {docker_swarm_service_info: {name: web}, register: web}
        - {docker_stack_info: {}, register: stacks}
        - {docker_stack_task_info: {name: shop}, register: shop}
        - assert:
            that:
              - swarm.nodes | map(attribute='Hostname') | sort == ['node1', 'node2']
              - swarm.services | map(attribute='Name') | sort == ['shop_front', 'web']
              - swarm.tasks | map(attribute='CurrentState') | list == ['running', 'running']
              - node.nodes[0].Status.Addr == address
              - web.service.Endpoint.Ports[0].PublishedPort == 8080
              - stacks.results[0].Name == 'shop'
              - shop.results[0].Name == 'shop_front.1'

    - tags: [never, last]
      block:
        - docker_swarm_service: {name: web, state: absent}
        - docker_network: {name: back, state: absent}
        - docker_node: {hostname: node2, role: manager}
