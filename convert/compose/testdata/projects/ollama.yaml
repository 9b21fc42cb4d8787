services:
  server:
    image: ollama/ollama
    ipc: host
    deploy:
      resources:
        reservations:
          generic_resources:
            - discrete_resource_spec: {kind: gpu, value: 1}
