# Creates a cluster from hosts that run the daemon. See ../guides/integrations.md.
- name: Form the cluster
  hosts: manager:workers
  gather_facts: false
  vars:
    first: "{{ hostvars[groups.manager[0]] }}"
  environment:
    DOCKER_HOST: "{{ docker_host | default('unix:///run/muster/docker.sock') }}"
  tasks:
    - name: Found it
      when: "'manager' in group_names"
      community.docker.docker_swarm:
        advertise_addr: "{{ address }}"
        task_history_retention_limit: 3
      register: cluster

    - name: Join it
      when: "'workers' in group_names"
      community.docker.docker_swarm:
        state: join
        advertise_addr: "{{ address }}"
        remote_addrs: ["{{ first.address }}"]
        join_token: "{{ first.cluster.swarm_facts.JoinTokens.Worker }}"
