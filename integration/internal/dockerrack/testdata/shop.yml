services:
  front:
    image: ${REGISTRY}/app:1
    ports: ["8090:80"]
    secrets: [key]
    configs: [page]
    deploy:
      update_config: {monitor: 100ms}
  back:
    image: ${REGISTRY}/app:2
    deploy:
      update_config: {monitor: 100ms}
secrets:
  key: {file: shop.yml}
configs:
  page: {file: shop.yml}
