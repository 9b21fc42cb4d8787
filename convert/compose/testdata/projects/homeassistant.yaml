services:
  core:
    image: ghcr.io/home-assistant/home-assistant:stable
    network_mode: host
    devices: ["/dev/ttyUSB0:/dev/zigbee"]
    deploy:
      placement:
        constraints: ["node.labels.zigbee==true"]
