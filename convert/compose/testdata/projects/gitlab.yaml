services:
  gitlab:
    image: gitlab/gitlab-ce
    hostname: git.example.com
    shm_size: 256m
    environment:
      GITLAB_OMNIBUS_CONFIG: |
        external_url 'https://git.example.com'
        puma['worker_processes'] = 2
    healthcheck: {start_period: 10m}
    stop_grace_period: 5m
