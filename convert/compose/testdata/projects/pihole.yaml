services:
  dns:
    image: pihole/pihole
    ports: ["5300:53/tcp", "5300:53/udp"]
    dns: [192.0.2.53, 192.0.2.54]
    dns_search: home.example
    extra_hosts: ["router:192.0.2.1", "nas:192.0.2.2"]
