services:
  vpn:
    image: lscr.io/linuxserver/wireguard
    cap_add: [NET_ADMIN]
    sysctls: [net.ipv4.conf.all.src_valid_mark=1, net.ipv4.ip_forward=1]
    ports: ["51820:51820/udp"]
networks:
  default:
    driver_opts: {com.docker.network.driver.mtu: 1380}
