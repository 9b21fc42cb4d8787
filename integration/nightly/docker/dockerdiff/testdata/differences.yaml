# The deliberate differences. "quote" is text from "Differences from Docker" in docs/reference/engine-api.md. "match" has
# patterns of the form "REQUEST FIELD: DOCKERD -> MUSTER", in which * matches any text and {A,B} matches A or B.

# All requests
- quote: Docker changes some values to lower case, and drops `Consistency` and empty `BindOptions`.
  match:
    - 'service-inspect-spelling *.{Protocol,PublishMode,Type}: "{udp,host,bind}" -> "{UDP,HOST,BIND}"'
    - 'service-inspect-spelling *.Mounts.0.{Consistency,BindOptions}: absent -> *'
- quote: An empty value can be `null`, `{}`, `[]` or absent where Docker uses another of these.
  match:
    - 'network-* *{Containers,Labels}: null -> {}'
    - 'network-* *IPAM.Options: {} -> null'
    - 'volume-* *{Labels,Options}: null -> {}'
    - '*container-inspect-* Config.OnBuild: null -> absent'
    - 'container-inspect-* HostConfig.PortBindings: null -> {}'
    - 'taskcontainer-inspect-* HostConfig.Ulimits: [] -> null'
    - 'taskcontainer-inspect-* {Config.Healthcheck,HostConfig.Mounts.0.VolumeOptions.DriverConfig}: {} -> absent'
- quote: Host paths and storage drivers are muster's own.
  match:
    - '*container-* {Driver,GraphDriver.*}: *'
    - 'container-* {HostnamePath,HostsPath,ResolvConfPath,*Mounts.store.Source,NetworkSettings.SandboxKey}: "/*" -> "/*"'
    - 'volume-* Mountpoint: "/*" -> "/*"'
- quote: Endpoints and sandboxes have their container's ID.
  match:
    - 'network-* Containers.<task-*>.EndpointID: "<id>" -> "<task-*>"'
    - 'container-* NetworkSettings.SandboxID: "<id>" -> "<c-*>"'
- quote: Some invalid requests return 400 or 404 where Docker returns 404, 500 or 501.
  match:
    - 'network-create-bad-driver status: 404 -> 400'
    - 'service-create-bad-constraint status: 500 -> 400'
    - 'service-create-no-network status: 500 -> 404'
    - 'service-update-{name,mode} status: 501 -> 400'
- quote: Old API versions get most fields and features of newer ones
  match: ['container-list *.ImageManifestDescriptor.*: absent -> *']

# Services and tasks
- quote: Each address is a /32 or /128. The ingress network has no virtual IPs.
  match:
    - 'service-* *Endpoint.VirtualIPs.0.Addr: "<ipv4>/24" -> "<ipv4>/32"'
    - 'service-* *Endpoint.VirtualIPs.0.NetworkID: "<net-ingress>" -> *'
    - 'service-{inspect-ansible,inspect-scaled,list-status} *Endpoint.VirtualIPs.1.*: * -> absent'
    - 'service-* {Endpoint,dockerode.Endpoint}.VirtualIPs.0.Addr: "<ipv4>/24" -> absent'
- quote: "`Endpoint.Spec` always repeats `EndpointSpec`."
  match: ['service-* Endpoint.Spec: {} -> absent', 'service-* Endpoint.Spec.Mode: absent -> *']
- quote: "**Tasks** have `Spec.Runtime`."
  match: ['task-* *Spec.Runtime: absent -> "container"']
- quote: Their `NetworksAttachments` omit driver and IPAM options.
  match: ['task-* *.Network.{DriverState.Options,IPAMOptions,Spec.IPAMOptions,Spec.DriverConfiguration}*: * -> absent']
- quote: A host-mode port is listed once, not for each address family.
  match:
    - 'task-*-full *Status.PortStatus.Ports.1.*: * -> absent'
    - 'taskcontainer-* {*.Ports.80tcp::,NetworkSettings.Ports.80/tcp.1}.*: * -> absent'
- quote: "`JobIteration` starts at 1"
  match:
    - '*-job *JobIteration: {} -> absent'
    - '*-job *JobIteration.Index: absent -> <number>'
- quote: "**`Warnings`** also report problems such as a constraint that no node meets."
  match: ['service-create-{full,global} Warnings*']
- quote: "**`dnsrr`** can be combined with ports in the routing mesh."
  match: ['service-create-dnsrr-mesh status: 400 -> 201']
- quote: a secret's or config's mode above 0777; a relative bind source; a tmpfs with a source; an unknown constraint key
  match:
    - 'service-create-decimal-mode status: 201 -> 400'
    - 'service-create-relative-bind status: 201 -> 400'
    - 'service-create-tmpfs-source status: 201 -> 400'
    - 'service-create-unknown-constraint status: 201 -> 400'

# Secrets, configs, networks and volumes
- quote: New data creates a [revision]
  match: ['{secret,config}-update-data status: 400 -> 200']
- quote: An object still in use returns 400, or 409 for a network.
  match: ['network-remove-in-use status: 400 -> 409', 'network-remove-with-container status: 403 -> 409']
- quote: omits `Peers`, VXLAN IDs, load balancer endpoints and the MAC addresses of tasks.
  match:
    - 'network-* Peers.*: * -> absent'
    - 'network-* *Options.com.docker.network.driver.overlay.vxlanid_list: * -> absent'
    - 'network-* {Options,attachable.Options}: absent -> {}'
    - 'network-* Containers.{ingress-sbox,lb-overlay}.*: * -> absent'
    - 'network-inspect-ingress* Containers: absent -> {}'
    - 'network-* Containers.<task-*>.MacAddress: "<mac>" -> ""'
- quote: On a manager, a new bridge network gets a /24.
  match: ['network-inspect-plain IPAM.Config.0.Subnet: "<ipv4>/16" -> "<ipv4>/24"']
- quote: "**The ingress network** has the ID `ingress`, and a /16 by default."
  match:
    - '*: "<net-ingress>" -> "ingress"'
    - '*ingress*: "<ipv4>/24" -> "<ipv4>/16"'
    - '*.ingress.IPPrefixLen: 24 -> 16'
- quote: a `Mountpoint` if this node has a copy
  match: ['volume-* *Mountpoint: "/*" -> ""']
- quote: Re-creating a volume with different options returns 409.
  match: ['volume-create-other-options status: 201 -> 409']
- quote: returns 409 while a service mounts the volume, even with `--force` and zero replicas.
  match: ['volume-remove-of-idle-service status: 204 -> 409']

# Standalone containers
- quote: Creating a container with an unknown network returns 400.
  match: ['container-create-no-network status: 201 -> 400']
- quote: omits the log path and the default masked paths.
  match: ['container-* LogPath: "/*" -> ""', 'container-* HostConfig.{MaskedPaths,ReadonlyPaths}*: * -> {absent,null}']
- quote: "`OomKillDisable` is `null` unless you set it."
  match: ['container-* HostConfig.OomKillDisable: false -> null']
- quote: A stopped container has no `DNSNames`, and a new one already has `NetworkID`.
  match:
    - 'container-inspect-stopped *.DNSNames*: * -> {absent,null}'
    - 'container-inspect-created *.bridge.NetworkID: "" -> "<id>"'
- quote: "**`ps`** includes `Aliases` and `DNSNames`."
  match: ['container-list *.{Aliases,DNSNames}*: {null,absent} -> *']

# Containers of tasks
- quote: shows the container, plus the task's `NodeID`, `ServiceID`, `Slot`, `Status`, `DesiredState` and `NetworksAttachments`.
  match:
    - 'taskcontainer-inspect-* {ID,CreatedAt,UpdatedAt,NodeID,ServiceID,Slot,Status.*,DesiredState,NetworksAttachments*}: absent -> *'
- quote: The label `io.muster.container` contains NAME, or `main` for the main container.
  match: ['taskcontainer-* *Labels.io.muster.container: absent -> "main"']
- quote: omits MAC addresses, gateways, endpoint and sandbox details
  match:
    - 'taskcontainer-* *NetworkSettings.Networks.*.{MacAddress,EndpointID}: * -> ""'
    - 'taskcontainer-* *NetworkSettings.Networks.*.IPAMConfig*: * -> {absent,null}'
    - 'taskcontainer-* NetworkSettings.Networks.{ingress,overlay}.DNSNames*'
    - 'taskcontainer-* NetworkSettings.{SandboxID,SandboxKey}: * -> ""'
- quote: mount modes, and the host paths of volumes, logs and `/etc/hosts`.
  match:
    - 'taskcontainer-* *Mounts.{data,cache}.{Mode,Source}: * -> ""'
    - 'taskcontainer-* {HostnamePath,HostsPath,ResolvConfPath,LogPath}: * -> ""'
- quote: "`Config` and `HostConfig` show the task's effective settings, without dockerd's defaults."
  match:
    - 'taskcontainer-* HostConfig.{CgroupnsMode,IpcMode,Runtime,ShmSize,MaskedPaths*,ReadonlyPaths*}: * -> {"",0,absent,null}'
    - 'taskcontainer-* HostConfig.PortBindings.*.HostIp: "" -> "0.0.0.0"'
    - 'taskcontainer-* Config.ExposedPorts.*: {} -> absent'
    - 'taskcontainer-* Config.StopTimeout: absent -> *'
- quote: "`Image` has the digest, `Env` has `HOSTNAME`, the default log driver is `local`, and a memory limit allows no swap."
  match:
    - 'taskcontainer-* *Image: * -> "*@sha256:<id>"'
    - 'taskcontainer-* Config.Env.*'
    - 'taskcontainer-* HostConfig.LogConfig.Type: "json-file" -> "local"'
    - 'taskcontainer-* HostConfig.MemorySwap: 134217728 -> 67108864'
- quote: A task is never in the network `bridge`.
  match:
    - 'taskcontainer-* *HostConfig.NetworkMode: "bridge" -> "default"'
    - 'taskcontainer-inspect-terraform NetworkSettings.Networks.bridge.*: * -> absent'
    - 'taskcontainer-inspect-terraform NetworkSettings.Networks: absent -> {}'
    - 'taskcontainer-inspect-terraform NetworkSettings.{EndpointID,Gateway,IPAddress,IPPrefixLen,MacAddress}: * -> {"",0}'
