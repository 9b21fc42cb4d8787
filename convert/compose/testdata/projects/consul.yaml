services:
  agent:
    image: hashicorp/consul:1.21
    networks: [outside]
    configs:
      - {source: node, target: /consul/config/node.hcl, mode: 0440}
    deploy: {mode: global}
networks:
  outside: {external: true, name: host}
configs:
  node: {file: files/node.tmpl, template_driver: golang}
