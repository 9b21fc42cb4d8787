package names

import "net/netip"

// Update is a change to a table. It is the wire format between the daemon and the resolver: fields
// may be added, but none may change its meaning.
type Update struct {
	// Whole is set if the update replaces the complete table.
	Whole bool `json:"whole,omitempty"`
	// Keep lists the sources whose entries a Whole update does not replace.
	Keep []Source `json:"keep,omitempty"`
	// More is set if more parts follow. The update takes effect with the last part.
	More bool `json:"more,omitempty"`
	// Index is the log index that the table reflects after the update. The resolver only reports it back to the daemon.
	Index uint64 `json:"index,omitempty"`
	// Networks, Services and Clients are added, replacing any entries with the same key.
	Networks []Network `json:"networks,omitempty"`
	Services []Service `json:"services,omitempty"`
	Clients  []Client  `json:"clients,omitempty"`
	// The keys of deleted entries. Deleting a network deletes its services.
	GoneNetworks []string `json:"gone_networks,omitempty"`
	GoneServices []Key    `json:"gone_services,omitempty"`
	GoneClients  []string `json:"gone_clients,omitempty"`
}

// Source identifies the component that supplied a client, or a network and its services.
type Source string

// The sources of a table's entries.
const (
	Cluster    Source = ""
	Standalone Source = "standalone"
)

// Network is a network of the cluster, or a bridge network of the node.
type Network struct {
	ID     string `json:"id"`
	Source Source `json:"source,omitempty"`
	// Subnets are the network's subnets. Reverse lookups in them are answered locally and never
	// forwarded.
	Subnets []netip.Prefix `json:"subnets,omitempty"`
	// Name, if set, is an optional last part of the names in the network, as in SERVICE.NETWORK.
	Name string `json:"name,omitempty"`
}

// Key identifies a service in a network.
type Key struct {
	Network string `json:"network"`
	Name    string `json:"name"`
}

// Service is the target of a name in one network: a service or a container.
type Service struct {
	Key
	// Aliases are alternative names. Another service's name takes precedence over an alias. An alias
	// that several services share resolves to all of them.
	Aliases []string `json:"aliases,omitempty"`
	// Stack is the name of the stack that owns the service, if any.
	Stack string `json:"stack,omitempty"`
	// Container marks a standalone container in a network of the cluster. Any worker can give its containers arbitrary
	// names, so every other match takes precedence.
	Container bool `json:"container,omitempty"`
	// Balancer marks a Kubernetes Service. Its name is in the Kubernetes domain, and it has the records that Kubernetes
	// specifies.
	Balancer bool `json:"balancer,omitempty"`
	// CNAME makes a balancer's name an alias for another name.
	CNAME string `json:"cname,omitempty"`
	// Virtual are the service's VIPs in the network. A service without VIPs resolves to its
	// endpoints' addresses.
	Virtual []netip.Addr `json:"virtual,omitempty"`
	// Endpoints are the tasks that currently accept traffic.
	Endpoints []Endpoint `json:"endpoints,omitempty"`
	// Preferred, if set, are the endpoints that the service's own name resolves to, because this node cannot reach the
	// others.
	Preferred []Endpoint `json:"preferred,omitempty"`
	// Unready are the other tasks that should run. Only all.tasks.NAME and the names of individual tasks resolve to
	// them. An entry without addresses reserves its hostname.
	Unready []Endpoint `json:"unready,omitempty"`
	// Ports are the ports in SRV records.
	Ports []Port `json:"ports,omitempty"`
}

// Endpoint is a task of a service.
type Endpoint struct {
	// Slot is the SLOT in SLOT.NAME and NAME.SLOT: the slot number, the node name for a global
	// service, or "".
	Slot  string       `json:"slot,omitempty"`
	Addrs []netip.Addr `json:"addrs"`
	// Task is the ID in NAME.SLOT.ID.
	Task string `json:"task,omitempty"`
	// Hostname is the task's hostname. The names and aliases of services take precedence over it, except that a
	// hostname in the client's stack takes precedence over other stacks' aliases.
	Hostname string `json:"hostname,omitempty"`
	// Targets has the task's port for each port of a balancer, or 0 if the task does not serve that port.
	Targets []uint16 `json:"targets,omitempty"`
}

// Port is a port that a service listens on. Its SRV name is _NAME._PROTOCOL.SERVICE, where NAME is
// the port's name or number.
type Port struct {
	Name     string `json:"name,omitempty"`
	Protocol string `json:"protocol"` // tcp, udp, sctp
	Port     uint16 `json:"port"`
}

// Client is a task or a standalone container that sends queries.
type Client struct {
	ID     string `json:"id"`
	Source Source `json:"source,omitempty"`
	// Netns is the path of the client's network namespace.
	Netns string `json:"netns"`
	// Networks are the IDs of the client's networks. The client cannot resolve names in other networks.
	Networks []string `json:"networks,omitempty"`
	// Stack is the name of the stack that owns the client's service, if any. The aliases of that stack's services hide
	// identical aliases of all other services.
	Stack string `json:"stack,omitempty"`
	// Removed is set if the client's service was removed, possibly with the whole stack. The aliases of other stacks
	// then stay hidden until the task has stopped.
	Removed bool `json:"removed,omitempty"`
	// Pod is set for a Kubernetes pod. Its queries for names in the Kubernetes domain are never forwarded, and it
	// cannot resolve the services and hostnames of other stacks.
	Pod bool `json:"pod,omitempty"`
	// Upstreams are the client's own servers for non-cluster names, queried from its network namespace. If the list is
	// empty, the node's servers are used.
	Upstreams []netip.AddrPort `json:"upstreams,omitempty"`
	// Internal is set if the client has no external access. Its queries are never forwarded.
	Internal bool `json:"internal,omitempty"`
	// Hosts are additional names, such as host.docker.internal.
	Hosts []Host `json:"hosts,omitempty"`
}

// Host is a name that is visible to one client.
type Host struct {
	Name  string       `json:"name"`
	Addrs []netip.Addr `json:"addrs"`
}
