all:
  vars:
    ansible_connection: local
    ansible_pipelining: true
    ansible_python_interpreter: /usr/bin/python3
manager:
  hosts:
    node1:
      address: "{{ lookup('env', 'MANAGER_ADDR') }}"
      docker_host: "{{ lookup('env', 'DOCKER_HOST') }}"
workers:
  hosts:
    node2:
      address: "{{ lookup('env', 'WORKER_ADDR') }}"
      docker_host: "{{ lookup('env', 'WORKER') }}"
