name: shop

services:
  web:
    build: .
    init: true
    x-muster:
      routes:
        - {host: shop.example.org, port: 80, tls: internal}
