# The requests of the comparison. See the type request for the format. A name starts with the kind of object.

# Networks. Terraform's Go client sends every field of its types.
- name: network-create-plain
  send: POST /networks/create
  body: >-
    {"Name":"plain", "Driver":"", "Scope":"", "IPAM":null, "Internal":false, "Attachable":false, "Ingress":false,
    "ConfigOnly":false, "ConfigFrom":null, "Options":null, "Labels":null}
  save: {net-plain: Id}
- name: network-inspect-plain
  send: GET /networks/${net-plain}
- name: network-create-subnet
  send: POST /networks/create
  body: >-
    {"Name":"subnet", "Driver":"", "Scope":"", "IPAM":{"Driver":"default", "Options":{},
    "Config":[{"Subnet":"10.91.1.0/24"}]}, "Internal":false, "Attachable":false, "Ingress":false, "ConfigOnly":false,
    "ConfigFrom":null, "Options":null, "Labels":null}
  save: {net-subnet: Id}
- name: network-inspect-subnet
  send: GET /networks/${net-subnet}
- name: network-create-full
  send: POST /networks/create
  body: >-
    {"Name":"full", "Driver":"bridge", "Scope":"", "IPAM":{"Driver":"default", "Options":{},
    "Config":[{"Subnet":"10.91.2.0/24", "IPRange":"10.91.2.128/25", "Gateway":"10.91.2.254",
    "AuxiliaryAddresses":{"printer":"10.91.2.5"}}]}, "Internal":true, "Attachable":true, "Ingress":false,
    "ConfigOnly":false, "ConfigFrom":null, "Options":{"com.docker.network.driver.mtu":"1400"}, "Labels":{"a":"b"}}
  save: {net-full: Id}
- name: network-inspect-full
  send: GET /networks/${net-full}
- name: network-create-overlay
  send: POST /networks/create
  body: >-
    {"Name":"overlay", "Driver":"overlay", "Scope":"", "IPAM":{"Driver":"default", "Options":{},
    "Config":[{"Subnet":"10.91.3.0/24"}]}, "Internal":false, "Attachable":false, "Ingress":false, "ConfigOnly":false,
    "ConfigFrom":null, "Options":null, "Labels":null}
  save: {net-overlay: Id}
- name: network-inspect-overlay
  send: GET /networks/${net-overlay}
  until: {Driver: overlay}

# Ansible's docker_network sends only what the task sets.
- name: network-create-dual
  send: POST /networks/create
  body: >-
    {"Name":"dual", "Driver":"bridge", "Options":{}, "IPAM":{"Driver":"default", "Config":[{"Subnet":"10.91.4.0/24",
    "IPRange":null, "Gateway":null, "AuxiliaryAddresses":null}, {"Subnet":"fd91:4::/64", "IPRange":null, "Gateway":null,
    "AuxiliaryAddresses":null}]}, "CheckDuplicate":null, "EnableIPv6":true}
  save: {net-dual: Id}
- name: network-inspect-dual
  send: GET /networks/${net-dual}
- name: network-create-attachable
  send: POST /networks/create
  body: >-
    {"Name":"attachable", "Driver":"overlay", "Options":{}, "IPAM":null, "CheckDuplicate":null, "Attachable":true,
    "Labels":{"a":"b"}}
  save: {net-attachable: Id}
- name: network-inspect-attachable
  send: GET /networks/${net-attachable}
  until: {Driver: overlay}
- name: network-create-compose
  send: POST /networks/create
  body: >-
    {"Name":"compose", "Driver":"bridge", "Labels":{"com.docker.compose.project":"p"},
    "IPAM":{"Config":[{"Subnet":"10.91.5.0/24"}]}}
  save: {net-compose: Id}
- name: network-inspect-compose
  send: GET /networks/${net-compose}
- name: network-inspect-ingress
  send: GET /networks/ingress
  save: {net-ingress: Id}
- name: network-list-label
  send: GET /networks?filters={"label":["a=b"]}
- name: network-list-name
  send: GET /networks?filters={"name":["subnet"]}
- name: network-list-none
  send: GET /networks?filters={"name":["missing"]}
- name: network-list-bad-filter
  send: GET /networks?filters={"color":["red"]}
- name: network-create-taken
  send: POST /networks/create
  body: '{"Name":"plain"}'
  error: already exists
- name: network-create-taken-overlay
  send: POST /networks/create
  body: '{"Name":"overlay", "Driver":"overlay"}'
  error: already exists
- name: network-create-bad-subnet
  send: POST /networks/create
  body: '{"Name":"bad", "IPAM":{"Config":[{"Subnet":"10.91.300.0/24"}]}}'
- name: network-create-overlap
  send: POST /networks/create
  body: '{"Name":"bad", "IPAM":{"Config":[{"Subnet":"10.91.1.0/24"}]}}'
  error: overlaps
- name: network-create-overlap-compose
  send: POST /networks/create
  body: '{"Name":"bad", "Labels":{"com.docker.compose.project":"p"}, "IPAM":{"Config":[{"Subnet":"10.91.5.0/24"}]}}'
  error: overlaps
- name: network-create-second-ingress
  send: POST /networks/create
  body: '{"Name":"bad", "Driver":"overlay", "Ingress":true}'
- name: network-create-bad-driver
  send: POST /networks/create
  body: '{"Name":"bad", "Driver":"missing"}'
- name: network-create-predefined
  send: POST /networks/create
  body: '{"Name":"host"}'
- name: network-inspect-missing
  send: GET /networks/missing
  error: not found
- name: network-remove-missing
  send: DELETE /networks/missing
  error: not found
- name: network-remove-predefined
  send: DELETE /networks/bridge

# Volumes
- name: volume-create-plain
  send: POST /volumes/create
  body: '{"Name":"data"}'
- name: volume-inspect-plain
  send: GET /volumes/data
- name: volume-create-again
  send: POST /volumes/create
  body: '{"Name":"data"}'
- name: volume-create-options
  send: POST /volumes/create
  body: >-
    {"Name":"scratch", "Driver":"local", "DriverOpts":{"type":"tmpfs", "device":"tmpfs", "o":"size=1m"},
    "Labels":{"a":"b"}}
- name: volume-inspect-options
  send: GET /volumes/scratch
- name: volume-create-empty-maps
  send: POST /volumes/create
  body: '{"Name":"empty", "Driver":"local", "DriverOpts":{}, "Labels":{}}'
- name: volume-inspect-empty-maps
  send: GET /volumes/empty
- name: volume-list
  send: GET /volumes
- name: volume-list-none
  send: GET /volumes?filters={"label":["missing"]}
- name: volume-create-other-options
  send: POST /volumes/create
  body: '{"Name":"scratch", "DriverOpts":{"type":"tmpfs", "device":"tmpfs", "o":"size=2m"}}'
- name: volume-create-bad-name
  send: POST /volumes/create
  body: '{"Name":"a/b"}'
- name: volume-create-bad-option
  send: POST /volumes/create
  body: '{"Name":"bad", "DriverOpts":{"color":"red"}}'
- name: volume-inspect-missing
  send: GET /volumes/missing
- name: volume-remove-missing
  send: DELETE /volumes/missing
- name: volume-remove-missing-force
  send: DELETE /volumes/missing?force=1

# Secrets
- name: secret-create
  send: POST /secrets/create
  body: '{"Name":"one", "Labels":null, "Data":"b25l"}'
  save: {secret: ID}
- name: secret-inspect
  send: GET /secrets/${secret}
  save: {version: Version.Index}
- name: secret-update-labels
  send: POST /secrets/${secret}/update?version=${version}
  body: '{"Name":"one", "Labels":{"a":"b"}}'
- name: secret-update-stale
  send: POST /secrets/${secret}/update?version=${version}
  body: '{"Name":"one", "Labels":{"a":"c"}}'
  error: update out of sequence
- name: secret-create-template
  send: POST /secrets/create
  body: '{"Name":"two", "Labels":{"ansible_key":"0a1b"}, "Data":"dHdv", "Templating":{"Name":"golang"}}'
  save: {secret-two: ID}
- name: secret-list
  send: GET /secrets
- name: secret-list-name
  send: GET /secrets?filters={"name":["tw"]}
  save: {version: 0.Version.Index}
- name: secret-update-name
  send: POST /secrets/two/update?version=${version}
  body: '{"Name":"three"}'
- name: secret-update-data
  send: POST /secrets/two/update?version=${version}
  body: '{"Name":"two", "Data":"bmV3", "Templating":{"Name":"golang"}}'
- name: secret-create-taken
  send: POST /secrets/create
  body: '{"Name":"one", "Data":"b25l"}'
- name: secret-create-empty
  send: POST /secrets/create
  body: '{"Name":"bad"}'
- name: secret-create-bad-name
  send: POST /secrets/create
  body: '{"Name":"a b", "Data":"b25l"}'
- name: secret-inspect-missing
  send: GET /secrets/missing
  error: not found
- name: secret-remove
  send: DELETE /secrets/two
- name: secret-remove-missing
  send: DELETE /secrets/two
  error: not found

# Configs
- name: config-create
  send: POST /configs/create
  body: '{"Name":"one", "Labels":null, "Data":"b25l"}'
  save: {config: ID}
- name: config-inspect
  send: GET /configs/${config}
  save: {version: Version.Index}
- name: config-update-labels
  send: POST /configs/${config}/update?version=${version}
  body: '{"Name":"one", "Labels":{"a":"b"}}'
- name: config-update-stale
  send: POST /configs/${config}/update?version=${version}
  body: '{"Name":"one", "Labels":{"a":"c"}}'
  error: update out of sequence
- name: config-create-template
  send: POST /configs/create
  body: '{"Name":"two", "Labels":{"ansible_key":"0a1b"}, "Data":"dHdv", "Templating":{"Name":"golang"}}'
  save: {config-two: ID}
- name: config-list
  send: GET /configs
- name: config-list-name
  send: GET /configs?filters={"name":["tw"]}
  save: {version: 0.Version.Index}
- name: config-update-name
  send: POST /configs/two/update?version=${version}
  body: '{"Name":"three"}'
- name: config-update-data
  send: POST /configs/two/update?version=${version}
  body: '{"Name":"two", "Data":"bmV3", "Templating":{"Name":"golang"}}'
- name: config-create-taken
  send: POST /configs/create
  body: '{"Name":"one", "Data":"b25l"}'
- name: config-create-empty
  send: POST /configs/create
  body: '{"Name":"bad"}'
- name: config-create-bad-name
  send: POST /configs/create
  body: '{"Name":"a b", "Data":"b25l"}'
- name: config-inspect-missing
  send: GET /configs/missing
  error: not found
- name: config-remove
  send: DELETE /configs/two
- name: config-remove-missing
  send: DELETE /configs/two
  error: not found

# Terraform's docker_service sends an empty struct for each block that the configuration lacks, and updates with what it
# has read.
- name: service-create-terraform
  send: POST /services/create
  body: >-
    {"Name":"terraform", "Labels":null, "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1",
    "Args":["httpd", "-f"], "Env":["V=1"], "Init":false, "StopGracePeriod":0, "Healthcheck":{}, "DNSConfig":{},
    "Isolation":"default"}, "Resources":{}, "RestartPolicy":{}, "Placement":{}, "ForceUpdate":0}, "Mode":{},
    "UpdateConfig":{"Parallelism":0, "MaxFailureRatio":0, "Order":""}, "RollbackConfig":{"Parallelism":0,
    "MaxFailureRatio":0, "Order":""}, "EndpointSpec":{}}
  save: {terraform: ID}
- name: task-list-terraform
  send: GET /tasks?filters={"service":["terraform"],"desired-state":["running"]}
  until: {0.Status.State: running}
  save: {task-terraform: 0.ID, task-terraform.container: 0.Status.ContainerStatus.ContainerID, node: 0.NodeID}
- name: taskcontainer-inspect-terraform
  send: GET /containers/${task-terraform.container}/json
- name: service-inspect-terraform
  send: GET /services/${terraform}
  save: {version: Version.Index}
- name: service-inspect-terraform-defaults
  send: GET /services/${terraform}?insertDefaults=true
- name: service-update-terraform
  send: POST /services/${terraform}/update?version=${version}
  body: >-
    {"Name":"terraform", "Labels":null, "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1",
    "Args":["httpd", "-f"], "Env":["V=2"], "Init":false, "StopGracePeriod":0, "Healthcheck":{}, "DNSConfig":{},
    "Isolation":"default"}, "Resources":{}, "RestartPolicy":{"Condition":"any", "MaxAttempts":0}, "Placement":{},
    "ForceUpdate":0}, "Mode":{}, "UpdateConfig":{"Parallelism":0, "FailureAction":"pause", "Monitor":1000000,
    "MaxFailureRatio":0, "Order":"stop-first"}, "RollbackConfig":{"Parallelism":0, "MaxFailureRatio":0, "Order":""},
    "EndpointSpec":{}}
- name: service-update-stale
  send: POST /services/${terraform}/update?version=${version}
  body: >-
    {"Name":"terraform", "Labels":null, "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1",
    "Args":["httpd", "-f"], "Env":["V=2"], "Init":false, "StopGracePeriod":0, "Healthcheck":{}, "DNSConfig":{},
    "Isolation":"default"}, "Resources":{}, "RestartPolicy":{"Condition":"any", "MaxAttempts":0}, "Placement":{},
    "ForceUpdate":0}, "Mode":{}, "UpdateConfig":{"Parallelism":0, "FailureAction":"pause", "Monitor":1000000,
    "MaxFailureRatio":0, "Order":"stop-first"}, "RollbackConfig":{"Parallelism":0, "MaxFailureRatio":0, "Order":""},
    "EndpointSpec":{}}
  error: update out of sequence
- name: service-inspect-updated
  send: GET /services/${terraform}
  until: {UpdateStatus.State: completed}
  save: {version: Version.Index}
- name: task-list-updated
  send: GET /tasks?filters={"service":["terraform"],"desired-state":["running"]}
  until: {0.Status.State: running}
  save: {task-updated: 0.ID, task-updated.container: 0.Status.ContainerStatus.ContainerID, node: 0.NodeID}
- name: task-inspect-replaced
  send: GET /tasks/${task-terraform}
  until: {Status.State: shutdown}
- name: service-rollback
  send: POST /services/${terraform}/update?version=${version}&rollback=previous
  body: >-
    {"Name":"terraform", "Labels":null, "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1",
    "Args":["httpd", "-f"], "Env":["V=2"], "Init":false, "StopGracePeriod":0, "Healthcheck":{}, "DNSConfig":{},
    "Isolation":"default"}, "Resources":{}, "RestartPolicy":{"Condition":"any", "MaxAttempts":0}, "Placement":{},
    "ForceUpdate":0}, "Mode":{}, "UpdateConfig":{"Parallelism":0, "FailureAction":"pause", "Monitor":1000000,
    "MaxFailureRatio":0, "Order":"stop-first"}, "RollbackConfig":{"Parallelism":0, "MaxFailureRatio":0, "Order":""},
    "EndpointSpec":{}}
- name: service-inspect-rolled-back
  send: GET /services/${terraform}
  until: {UpdateStatus.State: rollback_completed}
- name: service-remove-terraform
  send: DELETE /services/${terraform}

# A docker_service with every block. Its port is in host mode, because the mesh of Swarm needs IPVS.
- name: service-create-full
  send: POST /services/create
  body: >-
    {"Name":"full", "Labels":{"a":"b"}, "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1",
    "Labels":{"c":"d"}, "Command":["httpd"], "Args":["-f"], "Hostname":"www", "Env":["A=1"], "Dir":"/", "User":"0",
    "Groups":["100"], "Privileges":{"CredentialSpec":null, "SELinuxContext":null, "NoNewPrivileges":false},
    "Init":false, "StopSignal":"SIGTERM", "ReadOnly":true, "Mounts":[{"Type":"volume", "Source":"data",
    "Target":"/data", "VolumeOptions":{"NoCopy":true, "DriverConfig":{}}}, {"Type":"bind", "Source":"/usr/share",
    "Target":"/share", "ReadOnly":true, "BindOptions":{"Propagation":"rprivate"}}, {"Type":"tmpfs", "Target":"/tmp",
    "TmpfsOptions":{"SizeBytes":1048576, "Mode":448}}], "StopGracePeriod":1000000000, "Healthcheck":{"Test":["NONE"]},
    "Hosts":["10.91.9.9 db"], "DNSConfig":{"Nameservers":["10.91.9.53"], "Search":["example.org"],
    "Options":["timeout:3"]}, "Secrets":[{"File":{"Name":"/run/one", "UID":"0", "GID":"0", "Mode":292},
    "SecretID":"${secret}", "SecretName":"one"}], "Configs":[{"File":{"Name":"/run/conf", "UID":"0", "GID":"0",
    "Mode":292}, "ConfigID":"${config}", "ConfigName":"one"}], "Isolation":"default",
    "Sysctls":{"net.core.somaxconn":"99"}, "CapabilityAdd":["CAP_NET_ADMIN"], "CapabilityDrop":["CAP_MKNOD"]},
    "Resources":{"Limits":{"MemoryBytes":67108864}, "Reservations":{"MemoryBytes":8388608}},
    "RestartPolicy":{"Condition":"on-failure", "Delay":3000000000, "MaxAttempts":4, "Window":10000000000},
    "Placement":{"Constraints":["node.role==manager"],
    "Preferences":[{"Spread":{"SpreadDescriptor":"node.labels.zone"}}], "MaxReplicas":2},
    "Networks":[{"Target":"${net-overlay}", "Aliases":["www"]}], "LogDriver":{"Name":"json-file",
    "Options":{"max-size":"10m"}}, "ForceUpdate":0, "Runtime":"container"}, "Mode":{"Replicated":{"Replicas":1}},
    "UpdateConfig":{"Parallelism":2, "Delay":1000000000, "FailureAction":"pause", "Monitor":5000000000,
    "MaxFailureRatio":0.1, "Order":"start-first"}, "RollbackConfig":{"Parallelism":2, "Delay":5000000,
    "FailureAction":"pause", "Monitor":1000000000, "MaxFailureRatio":0.9, "Order":"stop-first"},
    "EndpointSpec":{"Mode":"vip", "Ports":[{"Name":"http", "Protocol":"tcp", "TargetPort":80, "PublishedPort":8080,
    "PublishMode":"host"}]}}
  save: {full: ID}
- name: task-list-full
  send: GET /tasks?filters={"service":["full"],"desired-state":["running"]}
  until: {0.Status.State: running}
  save: {task-full: 0.ID, task-full.container: 0.Status.ContainerStatus.ContainerID, node: 0.NodeID}
- name: taskcontainer-inspect-full
  send: GET /containers/${task-full.container}/json
- name: service-inspect-full
  send: GET /services/full
- name: task-inspect-full
  send: GET /tasks/${task-full}
- name: taskcontainer-list
  send: GET /containers/json?filters={"label":["com.docker.swarm.service.name=full"]}
- name: taskcontainer-list-ingress
  send: GET /containers/json?filters={"network":["ingress"]}
- name: network-inspect-with-task
  send: GET /networks/overlay
- name: network-inspect-ingress-unused
  send: GET /networks/ingress
- name: network-remove-in-use
  send: DELETE /networks/overlay
- name: secret-remove-in-use
  send: DELETE /secrets/one
- name: config-remove-in-use
  send: DELETE /configs/one
- name: volume-remove-in-use
  send: DELETE /volumes/data

# Ansible's docker_swarm_service sends the types of the Docker SDK for Python.
- name: service-create-ansible
  send: POST /services/create
  body: >-
    {"Name":"ansible", "Labels":null, "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1",
    "Command":["httpd", "-f"], "Args":null, "StopSignal":"SIGKILL", "Mounts":[{"Target":"/cache", "Source":"cache",
    "Type":"volume", "ReadOnly":false}], "Secrets":[{"SecretName":"one", "SecretID":"${secret}", "File":{"Name":"one",
    "UID":"0", "GID":"0", "Mode":292}}]}, "RestartPolicy":{"Condition":"any", "Delay":0, "Window":0, "MaxAttempts":0},
    "Networks":[{"Target":"${net-attachable}"}]}, "Mode":{"replicated":{"Replicas":1}}, "UpdateConfig":{"Parallelism":1,
    "FailureAction":"continue"}, "EndpointSpec":{"Ports":[{"Protocol":"tcp", "PublishedPort":8081, "TargetPort":80}]}}
  save: {ansible: ID}
- name: task-list-mesh
  send: GET /tasks?filters={"service":["ansible"],"desired-state":["running"]}
  until: {0.Status.State: running}
  save: {task-mesh: 0.ID, task-mesh.container: 0.Status.ContainerStatus.ContainerID, node: 0.NodeID}
- name: taskcontainer-inspect-mesh
  send: GET /containers/${task-mesh.container}/json
- name: service-inspect-ansible
  send: GET /services/ansible
  save: {version: Version.Index}
- name: volume-inspect-of-service
  send: GET /volumes/cache
- name: service-list-status
  send: GET /services?status=true&filters={"name":["ansible"]}
- name: service-create-port-taken
  send: POST /services/create
  body: >-
    {"Name":"bad", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1"}},
    "EndpointSpec":{"Ports":[{"PublishedPort":8081, "TargetPort":80}]}}
- name: service-scale-to-zero
  send: POST /services/ansible/update?version=${version}
  body: >-
    {"Name":"ansible", "Labels":null, "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1",
    "Command":["httpd", "-f"], "Args":null, "StopSignal":"SIGKILL", "Mounts":[{"Target":"/cache", "Source":"cache",
    "Type":"volume", "ReadOnly":false}], "Secrets":[{"SecretName":"one", "SecretID":"${secret}", "File":{"Name":"one",
    "UID":"0", "GID":"0", "Mode":292}}]}, "RestartPolicy":{"Condition":"any", "Delay":0, "Window":0, "MaxAttempts":0},
    "Networks":[{"Target":"${net-attachable}"}]}, "Mode":{"replicated":{"Replicas":0}}, "UpdateConfig":{"Parallelism":1,
    "FailureAction":"continue"}, "EndpointSpec":{"Ports":[{"Protocol":"tcp", "PublishedPort":8081, "TargetPort":80}]}}
- name: service-inspect-scaled
  send: GET /services/ansible
  save: {version: Version.Index}
- name: service-update-name
  send: POST /services/ansible/update?version=${version}
  body: '{"Name":"other", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1"}}}'
- name: service-update-mode
  send: POST /services/ansible/update?version=${version}
  body: >-
    {"Name":"ansible", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1"}}, "Mode":{"Global":{}}}
- name: service-update-no-version
  send: POST /services/ansible/update
  body: '{"Name":"ansible", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1"}}}'
- name: service-remove-ansible
  send: DELETE /services/ansible
- name: taskcontainer-list-removed
  send: GET /containers/json?filters={"label":["com.docker.swarm.service.name=ansible"]}
  until: {body: "[]"}
- name: service-create-idle
  send: POST /services/create
  body: >-
    {"Name":"idle", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1", "Mounts":[{"Target":"/e",
    "Source":"empty", "Type":"volume"}]}}, "Mode":{"Replicated":{"Replicas":0}}}
  save: {idle: ID}
- name: volume-remove-of-idle-service
  send: DELETE /volumes/empty?force=1

# dockerode sends the JSON that its caller wrote, and repeats the query in the body.
- name: service-create-dockerode
  send: POST /services/create
  body: >-
    {"Name":"dockerode", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1"}, "Resources":{"Limits":{},
    "Reservations":{}}, "RestartPolicy":{}, "Placement":{}}, "Mode":{"Replicated":{"Replicas":0}},
    "UpdateConfig":{"Parallelism":1}, "EndpointSpec":{"Ports":[{"TargetPort":80}]}}
  save: {dockerode: ID}
- name: service-inspect-dockerode
  send: GET /services/dockerode
  until: {Endpoint.Ports.0.TargetPort: 80}
  save: {version: Version.Index}
- name: service-update-dockerode
  send: POST /services/dockerode/update?version=${version}
  body: >-
    {"Name":"dockerode", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1"}, "Resources":{"Limits":{},
    "Reservations":{}}, "RestartPolicy":{}, "Placement":{}}, "Mode":{"Replicated":{"Replicas":0}},
    "UpdateConfig":{"Parallelism":1}, "EndpointSpec":{"Ports":[{"TargetPort":80}]}, "Labels":{"a":"b"},
    "version":${version}}
- name: service-list-label
  send: GET /services?filters={"label":["a=b"]}
- name: service-create-minimal
  send: POST /services/create
  body: >-
    {"Name":"minimal", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1"}},
    "Mode":{"Replicated":{"Replicas":0}}}
  save: {minimal: ID}
- name: service-inspect-minimal
  send: GET /services/minimal
- name: service-inspect-minimal-defaults
  send: GET /services/minimal?insertDefaults=true
- name: service-create-empty-structs
  send: POST /services/create
  body: >-
    {"Name":"empty-structs", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1",
    "Privileges":{"Seccomp":{}, "AppArmor":{}, "SELinuxContext":{}}, "Labels":{}, "Env":[], "Mounts":[{"Type":"tmpfs",
    "Target":"/t", "TmpfsOptions":{}}, {"Type":"volume", "Target":"/v", "VolumeOptions":{}}]}, "LogDriver":{},
    "Networks":[]}, "Mode":{"Replicated":{"Replicas":0}}}
  save: {empty-structs: ID}
- name: service-inspect-empty-structs
  send: GET /services/empty-structs
- name: service-create-spelling
  send: POST /services/create
  body: >-
    {"Name":"spelling", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1", "Mounts":[{"Type":"BIND",
    "Source":"/a", "Target":"/a", "Consistency":"cached", "BindOptions":{}}], "CapabilityAdd":["net_admin"]}},
    "Mode":{"Replicated":{"Replicas":0}}, "EndpointSpec":{"Mode":"dnsrr", "Ports":[{"Protocol":"UDP", "TargetPort":53,
    "PublishMode":"HOST"}]}}
  save: {spelling: ID}
- name: service-inspect-spelling
  send: GET /services/spelling
  until: {Endpoint.Ports.0.TargetPort: 53} # Swarm allocates ports after it has responded
- name: service-create-by-name
  send: POST /services/create
  body: >-
    {"Name":"by-name", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1"},
    "Networks":[{"Target":"attachable"}]}, "Mode":{"Replicated":{"Replicas":0}}, "EndpointSpec":{"Mode":"dnsrr"}}
  save: {by-name: ID}
- name: service-inspect-by-name
  send: GET /services/by-name
- name: service-create-global
  send: POST /services/create
  body: >-
    {"Name":"global", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1"},
    "Placement":{"Constraints":["node.labels.a==b"]}}, "Mode":{"Global":{}}}
  save: {global: ID}
- name: service-inspect-global
  send: GET /services/global
- name: service-create-job
  send: POST /services/create
  body: >-
    {"Name":"job", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1", "Command":["true"]},
    "RestartPolicy":{"Condition":"none"}}, "Mode":{"ReplicatedJob":{}}}
  save: {job: ID}
- name: task-list-job
  send: GET /tasks?filters={"service":["job"]}
  until: {0.Status.State: complete, 0.DesiredState: complete}
  save: {task-job: 0.ID, task-job.container: 0.Status.ContainerStatus.ContainerID}
- name: service-inspect-job
  send: GET /services/job

# Requests that either daemon rejects
- name: service-create-taken
  send: POST /services/create
  body: '{"Name":"minimal", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1"}}}'
  error: already exists
- name: service-create-no-image
  send: POST /services/create
  body: '{"Name":"bad", "TaskTemplate":{"ContainerSpec":{}}}'
- name: service-create-bad-name
  send: POST /services/create
  body: '{"Name":"a b", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1"}}}'
- name: service-create-bad-json
  send: POST /services/create
  body: '{"Name":7}'
- name: service-create-no-network
  send: POST /services/create
  body: >-
    {"Name":"no-network", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1"},
    "Networks":[{"Target":"missing"}]}, "Mode":{"Replicated":{"Replicas":0}}}
- name: service-create-no-secret
  send: POST /services/create
  body: >-
    {"Name":"no-secret", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1",
    "Secrets":[{"SecretName":"missing", "SecretID":"missing", "File":{"Name":"a", "UID":"0", "GID":"0", "Mode":292}}]}},
    "Mode":{"Replicated":{"Replicas":0}}}
- name: service-create-bad-condition
  send: POST /services/create
  body: >-
    {"Name":"bad-condition", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1"},
    "RestartPolicy":{"Condition":"sometimes"}}, "Mode":{"Replicated":{"Replicas":0}}}
- name: service-create-bad-constraint
  send: POST /services/create
  body: >-
    {"Name":"bad-constraint", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1"},
    "Placement":{"Constraints":["nonsense"]}}, "Mode":{"Replicated":{"Replicas":0}}}
- name: service-create-little-memory
  send: POST /services/create
  body: >-
    {"Name":"little-memory", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1"},
    "Resources":{"Limits":{"MemoryBytes":1024}}}, "Mode":{"Replicated":{"Replicas":0}}}
- name: service-create-dnsrr-mesh
  send: POST /services/create
  body: >-
    {"Name":"dnsrr-mesh", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1"}},
    "Mode":{"Replicated":{"Replicas":0}}, "EndpointSpec":{"Mode":"dnsrr", "Ports":[{"TargetPort":80,
    "PublishedPort":8090}]}}
- name: service-create-decimal-mode
  send: POST /services/create
  body: >-
    {"Name":"decimal-mode", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1",
    "Secrets":[{"SecretName":"one", "SecretID":"${secret}", "File":{"Name":"a", "UID":"0", "GID":"0", "Mode":600}}]}},
    "Mode":{"Replicated":{"Replicas":0}}}
- name: service-create-relative-bind
  send: POST /services/create
  body: >-
    {"Name":"relative-bind", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1", "Mounts":[{"Type":"bind",
    "Source":"a", "Target":"/a"}]}}, "Mode":{"Replicated":{"Replicas":0}}}
- name: service-create-tmpfs-source
  send: POST /services/create
  body: >-
    {"Name":"tmpfs-source", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1", "Mounts":[{"Type":"tmpfs",
    "Source":"a", "Target":"/a"}]}}, "Mode":{"Replicated":{"Replicas":0}}}
- name: service-create-unknown-constraint
  send: POST /services/create
  body: >-
    {"Name":"unknown-constraint", "TaskTemplate":{"ContainerSpec":{"Image":"127.0.0.1:1/busybox:1"},
    "Placement":{"Constraints":["node.color==red"]}}, "Mode":{"Replicated":{"Replicas":0}}}
- name: service-inspect-missing
  send: GET /services/missing
  error: not found
- name: service-remove-missing
  send: DELETE /services/missing
  error: not found
- name: service-list-bad-filter
  send: GET /services?filters={"color":["red"]}
- name: task-inspect-missing
  send: GET /tasks/missing
  error: not found
- name: task-list-missing-service
  send: GET /tasks?filters={"service":["missing"]}
  error: not found

# Terraform's docker_container creates a container, moves it to its networks, and starts it.
- name: container-create-terraform
  send: POST /containers/create?name=terraform
  body: >-
    {"Hostname":"", "Domainname":"", "User":"", "AttachStdin":false, "AttachStdout":false, "AttachStderr":false,
    "ExposedPorts":{"80/tcp":{}}, "Tty":false, "OpenStdin":false, "StdinOnce":false, "Env":["A=1"], "Cmd":["httpd",
    "-f"], "Image":"127.0.0.1:1/busybox:1", "Volumes":{"/store":{}}, "WorkingDir":"", "Entrypoint":null, "OnBuild":null,
    "Labels":null, "HostConfig":{"Binds":["store:/store:rw"], "LogConfig":{"Type":"", "Config":null},
    "NetworkMode":"bridge", "PortBindings":{"80/tcp":[{"HostIp":"0.0.0.0", "HostPort":"8082"}]},
    "RestartPolicy":{"Name":"no", "MaximumRetryCount":0}, "AutoRemove":false, "Privileged":false,
    "PublishAllPorts":false, "ReadonlyRootfs":false, "ShmSize":0, "Runtime":"", "Init":false},
    "NetworkingConfig":{"EndpointsConfig":null}}
  save: {c-terraform: Id}
- name: container-inspect-created
  send: GET /containers/terraform/json
- name: network-disconnect-bridge
  send: POST /networks/bridge/disconnect
  body: '{"Container":"${c-terraform}", "Force":false}'
- name: network-connect
  send: POST /networks/subnet/connect
  body: >-
    {"Container":"${c-terraform}", "EndpointConfig":{"IPAMConfig":{"IPv4Address":"10.91.1.50"}, "Links":null,
    "Aliases":["www"], "MacAddress":"", "DriverOpts":null, "NetworkID":"", "EndpointID":"", "Gateway":"",
    "IPAddress":"", "IPPrefixLen":0}}
- name: container-start
  send: POST /containers/terraform/start
- name: container-start-again
  send: POST /containers/terraform/start
- name: container-inspect-running
  send: GET /containers/terraform/json
- name: container-list
  send: GET /containers/json?all=1&filters={"name":["^/terraform"]}
- name: network-inspect-with-container
  send: GET /networks/subnet
- name: network-connect-again
  send: POST /networks/subnet/connect
  body: '{"Container":"terraform"}'
  error: already exists in network
- name: network-remove-with-container
  send: DELETE /networks/subnet
  error: has active endpoints
- name: volume-inspect-of-container
  send: GET /volumes/store
- name: volume-remove-of-container
  send: DELETE /volumes/store
  error: in use
- name: container-update
  send: POST /containers/terraform/update
  body: >-
    {"Memory":67108864, "MemorySwap":134217728, "CpuShares":512, "RestartPolicy":{"Name":"unless-stopped",
    "MaximumRetryCount":0}}
- name: container-remove-running
  send: DELETE /containers/terraform
- name: container-stop
  send: POST /containers/terraform/stop?t=0
- name: container-stop-again
  send: POST /containers/terraform/stop?t=0
- name: container-wait
  send: POST /containers/terraform/wait
- name: container-inspect-stopped
  send: GET /containers/terraform/json
- name: container-kill-stopped
  send: POST /containers/terraform/kill
  error: is not running
- name: container-create-taken
  send: POST /containers/create?name=terraform
  body: '{"Image":"127.0.0.1:1/busybox:1"}'
  error: already in use
- name: container-remove
  send: DELETE /containers/terraform?v=1&force=1

# Ansible's docker_container
- name: container-create-ansible
  send: POST /containers/create?name=ansible
  body: >-
    {"Image":"127.0.0.1:1/busybox:1", "Cmd":["httpd", "-f"], "Hostname":"www", "User":"0", "WorkingDir":"/tmp",
    "Labels":{"a":"b"}, "StopSignal":"SIGKILL", "StopTimeout":1, "ExposedPorts":{}, "Healthcheck":{"Test":["NONE"]},
    "HostConfig":{"NetworkMode":"plain", "Memory":67108864, "CapAdd":["net_admin"], "CapDrop":["MKNOD"],
    "Dns":["10.91.9.53"], "ExtraHosts":["db:10.91.9.9"], "Tmpfs":{"/run":""}, "Ulimits":[{"Name":"nofile", "Soft":100,
    "Hard":200}], "Sysctls":{"net.core.somaxconn":"99"}, "SecurityOpt":["no-new-privileges"], "Mounts":[{"Type":"bind",
    "Source":"/usr/share", "Target":"/share", "ReadOnly":true}], "LogConfig":{"Type":"json-file",
    "Config":{"max-size":"1m"}}, "RestartPolicy":{"Name":"on-failure", "MaximumRetryCount":2}},
    "NetworkingConfig":{"EndpointsConfig":{"plain":{"Aliases":["web"]}}}}
  save: {c-ansible: Id}
- name: container-start-ansible
  send: POST /containers/ansible/start
- name: container-inspect-ansible
  send: GET /containers/ansible/json
- name: container-rename
  send: POST /containers/ansible/rename?name=renamed
- name: container-remove-force
  send: DELETE /containers/renamed?force=1

# dockerode's createContainer
- name: container-create-dockerode
  send: POST /containers/create?name=dockerode
  body: >-
    {"name":"dockerode", "Image":"127.0.0.1:1/busybox:1", "AttachStdin":false, "AttachStdout":true, "AttachStderr":true,
    "Tty":true, "Cmd":["httpd", "-f"]}
  save: {c-dockerode: Id}
- name: container-start-dockerode
  send: POST /containers/dockerode/start
- name: container-inspect-dockerode
  send: GET /containers/dockerode/json
- name: container-create-no-image
  send: POST /containers/create
  body: '{"Image":"127.0.0.1:1/missing:1"}'
  error: No such image
- name: container-create-bad-name
  send: POST /containers/create?name=a%20b
  body: '{"Image":"127.0.0.1:1/busybox:1"}'
- name: container-create-no-network
  send: POST /containers/create
  body: '{"Image":"127.0.0.1:1/busybox:1", "HostConfig":{"NetworkMode":"missing"}}'
- name: container-create-bad-mount
  send: POST /containers/create
  body: >-
    {"Image":"127.0.0.1:1/busybox:1", "HostConfig":{"Mounts":[{"Type":"bind", "Source":"/missing", "Target":"/a"}]}}
- name: container-inspect-missing
  send: GET /containers/missing/json
  error: No such container
- name: container-remove-missing
  send: DELETE /containers/missing
  error: No such container

# The end of "terraform destroy"
- name: service-remove-full
  send: DELETE /services/full
- name: taskcontainer-list-destroyed
  send: GET /containers/json?all=1&filters={"label":["com.docker.swarm.service.name=full"]}
  until: {body: "[]"}
- name: network-remove-bridge
  send: DELETE /networks/${net-subnet}
- name: network-remove-overlay
  send: DELETE /networks/${net-overlay}
  until: {status: 204}
- name: volume-remove
  send: DELETE /volumes/data?force=1
- name: volume-inspect-removed
  send: GET /volumes/data
- name: config-remove-unused
  send: DELETE /configs/${config}
