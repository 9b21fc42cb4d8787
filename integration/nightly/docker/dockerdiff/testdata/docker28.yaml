# The responses of Docker 28.3 that differ from those of 26.1. See the type correction for the format.
- source: api/types/network/network.go
  where: "network-* *EnableIPv6: *"
  set: {EnableIPv4: "true"}
- source: api/types/network/endpoint.go
  where: "* *NetworkSettings.Networks.*.NetworkID: *"
  set: {GwPriority: "0"}
- source: daemon/container_operations.go
  where: "container-inspect-stopped NetworkSettings.SandboxID: *"
  set: {SandboxID: '""', SandboxKey: '""'}
