services:
  updater:
    image: containrrr/shepherd
    environment: {RUN_ONCE_AND_EXIT: "true"}
    deploy:
      restart_policy: {condition: any, delay: 24h}
  prune:
    image: docker:cli
    command: docker image prune --force
    deploy:
      mode: global-job
      restart_policy: {condition: none}
