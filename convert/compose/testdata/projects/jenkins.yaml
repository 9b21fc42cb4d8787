services:
  controller:
    image: jenkins/jenkins:lts
    init: true
    expose: ["50000"]
  docker:
    image: docker:dind
    privileged: true
    networks:
      default:
        aliases: [builder, dind.ci.example]
    volumes: [/var/lib/docker]
