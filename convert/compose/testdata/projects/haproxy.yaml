services:
  balancer:
    image: haproxy:3.2
    stop_signal: SIGUSR1
    ports: ["8010-8012:8010-8012"]
    sysctls: [net.ipv4.ip_unprivileged_port_start=0]
    logging:
      driver: syslog
      options: {syslog-address: "udp://192.0.2.5:514", syslog-facility: local0}
