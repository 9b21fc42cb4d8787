# Prometheus' configuration for prometheus.yml, with a job for each role of dockerswarm_sd_configs.
global:
  scrape_interval: 15s

scrape_configs:
  # Port 80 of each running task whose service has the label prometheus=true.
  - job_name: tasks
    dockerswarm_sd_configs:
      - host: unix:///var/run/docker.sock
        role: tasks
        port: 80
        refresh_interval: 15s
        filters: [{name: desired-state, values: [running]}]
    relabel_configs:
      - &labelled
        source_labels: [__meta_dockerswarm_service_label_prometheus, __meta_dockerswarm_network_name]
        regex: true;proxy
        action: keep
      - &service {source_labels: [__meta_dockerswarm_service_name], target_label: service}
      - &node {source_labels: [__meta_dockerswarm_node_hostname], target_label: node}
      - {source_labels: [__meta_dockerswarm_task_id], target_label: task}

  # The virtual IP of the same services, which routes to any one task.
  - job_name: services
    dockerswarm_sd_configs:
      - {host: "unix:///var/run/docker.sock", role: services, port: 80, refresh_interval: 15s}
    relabel_configs: [*labelled, *service]

  # Port 9100 of each node, for an exporter that is published there with mode=host.
  - job_name: nodes
    dockerswarm_sd_configs:
      - {host: "unix:///var/run/docker.sock", role: nodes, port: 9100, refresh_interval: 15s}
    relabel_configs:
      - *node
      - {source_labels: [__meta_dockerswarm_node_role], target_label: role}
