// Package healthy is a table of workloads that have no fault, for tests that muster neither stops nor reports them. Each
// workload runs the program healthyserver, which imitates an application's ports, start and responses. The package
// integration/internal/twins runs the table on real nodes.
package healthy

import (
	"cmp"
	"slices"
	"time"
)

// Workload is an application, its deployment settings, and one legitimate update.
type Workload struct {
	Name      string
	Interface Interface
	// Replicas is 0 for one task on each node.
	Replicas int
	// Order is "stop-first", "start-first", or "" for the interface's default.
	Order string
	// AllAtOnce sets the parallelism to 0.
	AllAtOnce bool
	// Delay is the time between the updates of two replicas.
	Delay time.Duration
	// Volume gives each replica a writable volume at DataDir.
	Volume bool
	// RollsBack selects the failure action "rollback". Kubernetes has no such setting.
	RollsBack bool
	// First is the version that is created.
	First Version
	// Update has the fields that the second version replaces. The update always changes a variable, too.
	Update Version
	// NeedsOverride marks an update that no guard can tell from a bad release.
	NeedsOverride bool
	// UndoNeedsOverride marks a Deployment whose first version is clearly worse than its second.
	UndoNeedsOverride bool
	// Short marks the workloads that CI runs.
	Short bool
}

// Second returns the version after the update.
func (w Workload) Second() Version {
	second := w.Update
	if second.Listeners == nil {
		second.Listeners = w.First.Listeners
	}
	if second.Endpoints == nil {
		second.Endpoints = w.First.Endpoints
	}
	second.Check = cmp.Or(second.Check, w.First.Check)
	second.Lifetime = cmp.Or(second.Lifetime, w.First.Lifetime)
	second.Shutdown = cmp.Or(second.Shutdown, w.First.Shutdown)
	return second
}

// Endpoints returns the endpoints of the first version, followed by those of the second.
func (w Workload) Endpoints() []Endpoint {
	return slices.Concat(w.First.Endpoints, w.Second().Endpoints)
}

// Interface is the way in which a workload is deployed.
type Interface int

// The interfaces.
const (
	Service Interface = iota
	Stack
	Kubernetes
)

// Version is a release of an application.
type Version struct {
	Listeners []Listener
	Endpoints []Endpoint `json:"-"`
	Check     Check      `json:"-"`
	// Lifetime, if set, is the time after which the program exits with 0.
	Lifetime time.Duration
	// Shutdown is the time for which the program keeps running after the stop signal.
	Shutdown time.Duration

	// The other fields apply to the services of a whole stack.

	// Peers are TCP addresses to which the program connects every second, as a worker does to its queue.
	Peers []string
	// Migrates creates SchemaFile at the end of the lifetime.
	Migrates bool
	// AwaitsSchema opens no port until SchemaFile exists.
	AwaitsSchema bool
	// Death, if set, makes the end of the lifetime a fault.
	Death Death
}

// Death is the way in which the program of a bad release dies.
type Death int

// The kinds of death.
const (
	// Crash is an exit with status 1.
	Crash Death = iota + 1
	// OutOfMemory uses 512 MiB, and crashes if the kernel does not kill the program.
	OutOfMemory
)

// Offered returns each route and port once, without the settings of its clients.
func (v Version) Offered() (offered []Endpoint) {
	for _, e := range v.Endpoints {
		port := Endpoint{Name: e.Name, Access: e.Access, Port: e.Port}
		if e.Protocol == UDP {
			port.Protocol = UDP
		}
		if !slices.Contains(offered, port) {
			offered = append(offered, port)
		}
	}
	return offered
}

// Protocol is what a listener and its clients speak. An HTTP listener also serves LongPoll, Events and WebSocket.
type Protocol int

// The protocols.
const (
	HTTP Protocol = iota
	// LongPoll is an HTTP request that is answered after PollTime.
	LongPoll
	// Events are server-sent events.
	Events
	WebSocket
	// GRPC is the gRPC health service.
	GRPC
	// TCP is a greeting of one line.
	TCP
	// UDP is one datagram in each direction.
	UDP
)

// Listener is a port that the program opens.
type Listener struct {
	Port     int
	Protocol Protocol
	// Delay is the time until the port opens.
	Delay time.Duration
	// Locked opens the port only in the replica that holds the lock on LockDir. The holder keeps the lock until it exits.
	Locked bool
	// Loopback binds the port to 127.0.0.1.
	Loopback bool

	// The other fields apply to HTTP.

	// WarmUp is the time from the opening of the port until the application serves.
	WarmUp time.Duration
	// WarmUpStatus is the status during the warm-up. If it is 0, connections wait in the kernel's backlog.
	WarmUpStatus int
	// WarmUpPaths replaces WarmUpStatus on some paths.
	WarmUpPaths Statuses
	// Gap is the time for which the port closes after the warm-up.
	Gap time.Duration
	// Status replaces 200 on all paths except HealthPath.
	Status int
	// Paths replaces the response on some paths.
	Paths Statuses
	// Latency delays each response.
	Latency time.Duration
	// Location replaces the login page as the target of redirects.
	Location string
	// Upstreams are TCP addresses that each request needs, except on HealthPath. If one is down, the status is 500.
	Upstreams []string
}

// Statuses maps paths to HTTP statuses.
type Statuses map[string]int

// Access is the way in which clients reach an endpoint.
type Access int

// The kinds of access.
const (
	// Routed is a route, or an Ingress.
	Routed Access = iota
	// Published is a published port, or a LoadBalancer Service.
	Published
	// ByName is the service's name in a network. It is not available for Kubernetes.
	ByName
)

// Endpoint is a port that the deployment offers to clients.
type Endpoint struct {
	// Name is a DNS label. An endpoint keeps its host name or published port in every version that has its name.
	// Endpoints of one version that share a name are different clients of one route or port.
	Name   string
	Access Access
	// Port is the target port.
	Port     int
	Protocol Protocol
	// Path is the path that HTTP clients request.
	Path string
	// Interval, if set, is the time between the requests of an occasional client.
	Interval time.Duration
	// Stale marks an endpoint whose clients keep trying although the port is closed.
	Stale bool
	// Unused marks an endpoint without clients.
	Unused bool
	// Strict marks HTTP clients that count the application's own 4xx and 5xx statuses as failures.
	Strict bool
}

// Check is a health or readiness check. A Check without a port is none.
type Check struct {
	Port int
	// Protocol is HTTP, GRPC or TCP.
	Protocol  Protocol
	Readiness bool
	// StartPeriod replaces the default of one minute. A Deployment has none.
	StartPeriod time.Duration
}

// The contract between the program, its deployment and its clients.
const (
	// VersionVariable holds the Version as JSON.
	VersionVariable = "APP_CONFIG"
	// NumberVariable holds the number of the version.
	NumberVariable = "APP_VERSION"
	// SecretFile is where the program reads its secret at the start.
	SecretFile = "/run/secrets/app/token"
	// LockDir is a directory that all replicas share. It may be read-only.
	LockDir = "/lock"
	// SchemaFile records that a migration has finished.
	SchemaFile = LockDir + "/schema"
	// CheckArgument makes the program exit with 0 immediately, as the health check of a worker without a port.
	CheckArgument = "check"
	// DataDir is where the volume is mounted.
	DataDir = "/data"
	// IdentityHeader has the Identity in each HTTP or gRPC response after the warm-up. TCP and UDP send it as the payload.
	IdentityHeader = "app-identity"
	// MainPort is the port that the image exposes.
	MainPort = 8080

	HealthPath    = "/healthz"
	PollPath      = "/poll"
	EventsPath    = "/events"
	WebSocketPath = "/socket"
	PollTime      = 20 * time.Second
)

// Identity identifies the version and the secret of the replica that responds.
func Identity(number, secret string) string { return "version " + number + ", secret " + secret }
