services:
  server:
    image: quay.io/keycloak/keycloak:26.2
    command: start --optimized
    deploy:
      replicas: 2
      update_config: {order: start-first, failure_action: rollback, monitor: 1m, max_failure_ratio: 0.3}
      rollback_config: {parallelism: 0, order: stop-first, failure_action: continue}
