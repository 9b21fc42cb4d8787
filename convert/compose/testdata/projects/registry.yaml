services:
  registry:
    image: registry:3@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    secrets:
      - {source: key, target: tls.key}
      - htpasswd
    labels: {com.example.role: registry, com.example.empty: ""}
secrets:
  key: {file: files/password.txt}
  htpasswd: {file: files/password.txt, labels: [rotate=yearly]}
