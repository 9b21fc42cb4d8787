services:
  server:
    image: jellyfin/jellyfin
    volumes: ["media:/media:ro"]
volumes:
  media:
    driver: local
    driver_opts: {type: nfs, o: "addr=192.0.2.2,nfsvers=4,soft", device: ":/export/media"}
