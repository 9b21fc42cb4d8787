# Small compose files that together have every key that is not refused. "app" is short for
# services.app with an image. Those named container/ are also tried as a job and as a step of
# pre_start, those named workload/ as a job. examples.golden has what becomes of them.
top:
  version: "3.9"
  name: other
  include: [base.yaml]
  app: {extends: {file: base.yaml, service: base}, attach: false, develop: {watch: [{path: ., action: rebuild}]}}
selection:
  x-muster: {env_files: [production.env], profiles: [tools], bind: host}
  app: {image: "app:${TAG:-dev}", volumes: ["/srv:/srv"]}
  services: {backup: {image: busybox, profiles: [tools]}}
data-paths:
  x-muster: {data: [./conf/cache], upload: [./new]}
  app: {volumes: ["./conf:/etc/app:ro", "./new:/new"]}
host-paths:
  x-muster: {data: [/path/to/app], host: [/path/to/app/media]}
  app: {volumes: ["/path/to/app/config:/config", "/path/to/app/media:/media"]}
selected-files:
  x-muster: {files: [production.yaml]}
  app: {}
profiles:
  app: {}
  services: {debug: {image: busybox, profiles: [debug]}}
build:
  services: {site: {build: .}, api: {build: ., image: api}}
container/process:
  app:
    image: app:1
    entrypoint: [/entry]
    command: serve --greeting "hello $$USER"
    working_dir: /srv
    user: "1000:1000"
    group_add: [video, 44]
    init: false
    read_only: true
    stop_signal: QUIT
    stop_grace_period: 1m30s
container/environment:
  app:
    entrypoint: []
    environment: {A: 1.5, EMPTY: "", TOKEN: null, UNSET: null, x-key: "true"}
    env_file: [{path: app.env, format: raw}, {path: missing.env, required: false}]
    labels: [tier=web, flag]
    label_file: app.env
container/files:
  app:
    secrets: [key, {source: key, target: /etc/key, uid: "1", gid: "2", mode: 0400}]
    configs: [key, {source: key, target: /etc/conf, uid: "3", gid: "4", mode: "0640"}, {source: key, target: /copy, x-muster: {writable: true}}]
  secrets: {key: {external: true}, key1: {external: true}}
  configs: {key: {external: true}, key1: {external: true}}
container/security:
  app:
    cap_add: [net_admin]
    cap_drop: [ALL, NET_ADMIN]
    privileged: true
    security_opt: ["no-new-privileges:true", "seccomp:seccomp.json", apparmor=strict, systempaths=unconfined]
    ulimits: {core: 0, nofile: {soft: 1024, hard: 4096}}
    oom_score_adj: -500
container/devices:
  app:
    devices: [/dev/fuse, vendor.com/fpga=0, {source: /dev/sda, target: /dev/xvda, permissions: r}]
    device_cgroup_rules: ["c 13:* r"]
    gpus: [{driver: amd, device_ids: ["0", "2"], capabilities: [gpu]}]
    x-muster: {seccomp: unconfined}
container/limits:
  app:
    cpus: 0.1
    mem_limit: 67108864
    mem_reservation: 32m
    memswap_limit: 96m
    mem_swappiness: 0
    oom_kill_disable: true
    pids_limit: 100
    cpu_shares: 512
    cpuset: 0-1
    x-muster: {cpuset_mems: "0"}
container/quota:
  app: {cpu_quota: 25000, cpu_period: 50000}
container/disks:
  app:
    blkio_config:
      weight: 300
      device_read_bps: [{path: /dev/sda, rate: 1024}]
      device_write_bps: [{path: /dev/sdb, rate: 2048}]
      device_read_iops: [{path: /dev/sda, rate: 30}]
      device_write_iops: [{path: /dev/sda, rate: 40}]
container/http checks:
  app: {x-muster: {healthcheck: {http: 80/live}, readiness: {http: 80/ready}, startup: {http: 80/up}}}
container/tcp checks:
  app: {x-muster: {healthcheck: {tcp: 80}, readiness: {tcp: 81}, startup: {tcp: 82}}}
container/grpc checks:
  app: {x-muster: {healthcheck: {grpc: 90}, readiness: {grpc: 90/shop.Cart}, startup: {grpc: 91}}}
container/startup:
  app: {x-muster: {startup: {test: up, interval: 1s, timeout: 2s, retries: 3, start_period: 4s, start_interval: 5s}}}
container/readiness:
  app: {x-muster: {readiness: {test: ready, interval: 1s, timeout: 2s, retries: 3, start_period: 4s, start_interval: 5s}}}
container/binds:
  app:
    volumes:
      - /run/app.sock:/run/app.sock
      - ./conf:/etc/app/:ro,z
      - type: bind
        source: /mnt
        target: /host
        read_only: true
        consistency: cached
        bind: {propagation: rslave, recursive: readonly, create_host_path: true, selinux: z}
container/volumes:
  app:
    volumes:
      - {type: volume, source: data, target: /data, volume: {labels: {a: b}, nocopy: true, subpath: sub}}
      - {type: volume, target: /scratch, x-muster: {driver_opts: {size: 1g}}}
  volumes: {data: {external: true}}
container/other mounts:
  app:
    volumes:
      - {type: tmpfs, target: /cache, tmpfs: {size: 1m, mode: 0700}}
      - {type: image, source: assets, target: /assets, image: {subpath: www}}
    tmpfs: [/run, "/tmp:ro,noexec,size=2m,mode=1770", "/home:ro,exec,uid=1000,gid=1000,size=1m,mode=700"]
    x-muster: {pod_volumes: [{source: shared, target: /shared, read_only: true}]}
workload/dependencies:
  app:
    depends_on:
      db: {condition: service_healthy, restart: false}
      migrate: {condition: service_completed_successfully}
      tracing: {condition: service_started, required: false}
    x-muster: {depends_on: ["infra_proxy:healthy"]}
  services: {db: {image: db}, migrate: {image: app}}
workload/health:
  app: {healthcheck: {test: [CMD, check], interval: 1s, timeout: 2s, retries: 3, start_period: 4s, start_interval: 5s}}
workload/task:
  app:
    healthcheck: {disable: true}
    hostname: "app-{{.Task.Slot}}"
    dns: 192.0.2.53
    dns_opt: ["ndots:2"]
    dns_search: example.com
    extra_hosts: {db: [192.0.2.1, "::1"]}
    sysctls: [net.core.somaxconn=1024]
    shm_size: 1g
    tty: true
    stdin_open: true
    userns_mode: auto
    logging: {driver: json-file, options: {max-file: 3, mode: non-blocking, max-buffer-size: 4m}}
workload/host:
  app: {network_mode: host, pid: host, ipc: none, uts: host, cgroup: private, platform: linux/arm64/v8, gpus: [{count: 2}]}
workload/addresses:
  app:
    networks: {default: {aliases: [www], use_service_name_alias: false, ipv4_address: 10.1.0.9, ipv6_address: "fd00::9"}}
workload/ports:
  app:
    network_mode: bridge
    expose: [9000]
    ports:
      - 3000
      - {target: 80, published: 8080-8081, name: web, app_protocol: http}
      - {target: 53, published: 5353, protocol: udp, mode: host, host_ip: 192.0.2.1, x-muster: {allow: [192.0.2.0/24]}}
workload/extension:
  app:
    x-muster:
      name: legacy
      allow_from: [default, "db:80", 10.0.0.0/8, outsider]
      priority: -5
      preemption_budget: 0
      traffic_distribution: prefer-same-node
      image_updates: {mode: notify, schedule: "0 4 * * *", time_zone: Europe/Berlin, min_age: 24h}
      drain_timeout: 0s
      restart_policy: {max_delay: 1m, in_place: true}
      placement: {tolerations: [gpu], affinities: ["service==db,weight=3", "service!=app,required,topology=node.labels.zone"]}
  services: {db: {image: db}}
workload/image-updates:
  app:
    x-muster:
      image_updates: {mode: notify}
workload/routes:
  app:
    x-muster:
      routes:
        - Shop.Example.org/api,port=8080,sticky
        - {host: "*.example.org", path: /a, exact: true, port: 81, tls: pair, redirect: false, sticky: true, allow: [192.0.2.1], protocol: h2c, strip_path: true}
        - {host: plain.example.org, tls: off}
  secrets: {pair: {file: password.txt}}
workload/route-options:
  app:
    x-muster:
      routes:
        - {host: a.test, basic_auth: users, realm: Staff, request_headers: {X-Team: a, Cookie: ""}, response_headers: ["Vary: A, B", Server: x], hsts: true}
        - {host: b.test, forward_auth: "http://login:4180/auth", auth_headers: [Remote-User, Remote-Groups], auth_signin: /start, cors: "https://a.test"}
        - {host: c.test, rewrite_to: /shop/*, max_body: 10m, rate_limit: 5/30s, rate_burst: 10, timeout: 1m}
        - www.a.test,redirect-to=a.test,redirect-status=301
  services: {login: {image: login}}
  secrets: {users: {file: password.txt}}
workload/route-redirect:
  app:
    x-muster:
      routes: [{host: a.test, basic_auth: users, rate_limit: 5/s, redirect_to: b.test}]
  secrets: {users: {file: password.txt}}
workload/route-redirect-status:
  app:
    x-muster:
      routes: [{host: a.test, redirect_to: b.test, redirect_status: 301}]
runs:
  app:
    scale: 4
    x-muster: {max_concurrent: 2, job: {schedule: "0 3 1 1 *", time_zone: Asia/Tokyo, overlap: replace, missed: skip, run_timeout: 10m, history: 2, ttl: 1h}}
migration:
  app: {volumes: ["data:/data"]}
  services: {migrate: {image: app, deploy: {mode: replicated-job}, x-muster: {snapshot_before: [data]}}}
  volumes: {data: {}}
modes:
  app: {deploy: {mode: global, labels: {a: b}, endpoint_mode: dnsrr}, restart: "on-failure:3"}
  services: {sweep: {image: app, deploy: {mode: global-job}, restart: "no", x-muster: {job: {schedule: "@daily"}}}}
rollouts:
  app:
    deploy:
      update_config: {parallelism: 0, delay: 1s, failure_action: rollback, monitor: 2s, max_failure_ratio: 0.1, order: start-first}
      rollback_config: {parallelism: 2, delay: 3s, failure_action: continue, monitor: 4s, max_failure_ratio: 0.2, order: stop-first}
    x-muster:
      update_config: {progress_deadline: 1m, canary: 1, promote: auto, port_check: true, traffic_check: false, bake: 5m}
      rollback_config: {progress_deadline: 2m}
placement:
  app:
    deploy:
      replicas: 0
      restart_policy: {condition: on-failure, delay: 0s, max_attempts: 3, window: 2m}
      placement: {constraints: [node.role == worker], preferences: [{spread: node.labels.zone}], max_replicas_per_node: 1}
resources:
  app:
    deploy:
      resources:
        limits: {cpus: "1.5", memory: 1G, pids: 50}
        reservations:
          cpus: 0.25
          memory: 20M
          generic_resources: [{discrete_resource_spec: {kind: ssd, value: 2}}]
          devices: [{driver: amd, count: 1, capabilities: [gpu]}, {device_ids: ["3"], capabilities: [gpu, compute]}]
cdi:
  app: {gpus: all, deploy: {resources: {reservations: {devices: [{driver: cdi, device_ids: [vendor.com/tpu=0], capabilities: [tpu]}]}}}}
links:
  app: {links: ["db.test:database"], container_name: my-app}
  services: {db.test: {image: db}}
autoscale:
  app:
    mem_limit: 1g
    x-muster:
      autoscale:
        {min: 1, max: 9, cpu_percent: 70, memory_percent: 80, connections: 100, interval: 5s, up_window: 10s, down_window: 1m,
         up_step: 2, down_step: 3, metric: {server: "http://prometheus", query: jobs, target: 30}}
jobs:
  jobs:
    reset: {image: app, triggers: {manual: true}}
    backup:
      image: app
      triggers: {schedule: [{cron: 30 2 * * 0, timezone: Europe/Berlin, concurrency: queue, missed_fires: skip}]}
      x-muster:
        restart_policy: {condition: on-failure, delay: 1s, max_attempts: 2, window: 1h}
        placement: {constraints: [node.role==manager]}
steps:
  app:
    scale: 2
    environment: [A=1, B=2]
    tmpfs: [/a, /b]
    mem_limit: 1g
    pre_start:
      - {command: migrate, environment: [B=3], tmpfs: "/b:ro", per_replica: true}
      - {image: fetch, per_replica: true, x-muster: {name: fetch, inherit: false}}
      - {image: agent, per_replica: true, x-muster: {sidecar: true}}
hooks:
  app:
    post_start:
      - {command: chown -R app "/my data", user: root, privileged: true, working_dir: /srv, environment: [B=2, A=1]}
      - {command: [sh, -c, "warm\nannounce $$HOSTNAME"]}
    pre_stop: [{command: leave, user: "1:1", privileged: true, working_dir: /, environment: {A: b}}]
    pre_start:
      - {command: migrate}
      - image: proxy
        x-muster:
          sidecar: true
          post_start: [{command: a, user: b, privileged: true, working_dir: /c, environment: {D: e}}]
          pre_stop: [{command: f, user: g, privileged: true, working_dir: /h, environment: {I: j}}]
  jobs:
    report:
      image: report
      triggers: {manual: true}
      x-muster:
        post_start: [{command: a, user: b, privileged: true, working_dir: /c, environment: {D: e}}]
        pre_stop: [{command: f, user: g, privileged: true, working_dir: /h, environment: {I: j}}]
sidecar:
  app:
    pre_start:
      - image: proxy
        x-muster:
          sidecar: true
          tty: true
          stdin_open: true
          cpu_reservation: 0.5
          healthcheck: {test: check, interval: 1s, timeout: 2s, retries: 3, start_period: 4s, start_interval: 5s}
networks:
  app: {networks: [a, b, c]}
  networks:
    a: {name: shared, driver: bridge, labels: {a: b}, internal: true, attachable: true, driver_opts: {mtu: 1400, encrypted: ""}}
    b: {external: true}
    c: {enable_ipv4: false, enable_ipv6: true, ipam: {config: [{subnet: "fd00::/64"}]}, x-muster: {local: true}}
subnets:
  app: {}
  networks:
    default: {ipam: {driver: default, config: [{subnet: 10.0.0.0/16, ip_range: 10.0.1.0/24, gateway: 10.0.0.1, aux_addresses: {printer: 10.0.0.9}}]}}
volumes:
  app: {volumes: ["each:/each"]}
  volumes:
    each: {name: "data-{{.Task.Slot}}", driver: local, labels: {a: b}, driver_opts: {size: 1g}}
    pinned:
      x-muster:
        {availability: pause, scope: single, sharing: onewriter, group: db, required_bytes: 1g,
         required: [{labels: {zone: a}}], preferred: [{labels: {rack: b}}]}
file server:
  app: {}
  volumes: {share: {driver_opts: {type: cifs, device: //server/share}, x-muster: {secrets: {password: smb}}}}
  secrets: {smb: {driver: vault}}
secrets:
  app: {secrets: [a, b]}
  secrets:
    a: {name: password, file: password.txt, labels: {a: b}, template_driver: golang}
    b: {environment: TOKEN}
configs:
  app: {}
  configs:
    a: {name: settings, file: app.env, labels: {a: b}, template_driver: golang}
    b: {environment: TOKEN}
    c: {content: "  indented\n$$host\n"}
tree:
  app: {}
  configs: {a: {file: conf/site.conf, x-muster: {tree: true}}}
