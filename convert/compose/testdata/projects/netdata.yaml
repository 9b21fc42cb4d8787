services:
  agent:
    image: netdata/netdata
    pid: host
    cap_add: [SYS_PTRACE]
    security_opt: ["apparmor:unconfined"]
    volumes:
      - {type: bind, source: /proc, target: /host/proc, read_only: true}
    deploy: {mode: global}
