# A floating address, held by one of the nodes that have the label floating=true.
services:
  keepalived:
    image: keepalived:2
    build: .
    command: [keepalived, --dont-fork, --log-console, --no-syslog, --vrrp, --use-file, /etc/keepalived.conf]
    network_mode: host
    cap_add: [NET_ADMIN, NET_RAW]
    configs: [{source: keepalived, target: /etc/keepalived.conf}]
    deploy:
      mode: global
      placement:
        constraints: [node.labels.floating == true]

configs:
  keepalived:
    content: |
      global_defs {
        enable_script_security
        script_user nobody nogroup
        # Repeat the announcement, for a router that missed it.
        vrrp_garp_master_refresh 30
      }

      # A node whose proxy does not respond never holds the address.
      vrrp_script proxy {
        script "/usr/bin/curl -fs -m 2 -o /dev/null http://127.0.0.1/.well-known/muster/health"
        interval 1
        timeout 3
        fall 2
        rise 2
        init_fail
      }

      # A node that serves the site takes the address from a node that does not. This check only adds priority, so a
      # site that is down everywhere does not take the address away from the other sites.
      vrrp_script site {
        script "/usr/bin/curl -fsk -m 2 -o /dev/null --connect-to ::127.0.0.1: ${SITE:?a URL that a route serves}"
        interval 2
        timeout 3
        fall 2
        rise 2
        init_fail
        weight 50
      }

      # All nodes have the same priority, so a node that returns does not take the address back.
      vrrp_instance floating {
        state BACKUP
        priority 100
        interface ${INTERFACE:?the network interface of the nodes}
        virtual_router_id ${ROUTER_ID:-51}
        advert_int 1
        virtual_ipaddress {
          ${ADDRESS:?an unused address in the subnet of the nodes}
        }
        track_script {
          proxy
          site
        }
      }
