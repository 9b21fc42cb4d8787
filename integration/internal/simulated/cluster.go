// Package simulated runs thousands of simulated workers against three real manager daemons. Each worker has its own
// address and certificate, joins with a token, and keeps a real dispatcher session over mutual TLS.
package simulated

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/muster/muster/client"
	"github.com/muster/muster/dispatcher/agent"
	"github.com/muster/muster/dispatcher/listen"
	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/worker/report"
)

const (
	// workerRange contains the workers' addresses. All of them are local addresses of the first client host in the test
	// network (nodes.Rack).
	workerRange     = "10.78.0.0/16"
	imageName       = "registry.example.org/app:1.0"
	imageDigest     = "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	concurrentJoins = 50
	// timeout limits each wait. A deployment gets at least 3 ms per task.
	timeout = 10 * time.Minute
)

// Cluster is a fleet of managers with simulated workers. The managers run no tasks.
type Cluster struct {
	*fleet.Fleet

	// Sessions counts the sessions that workers have opened, and Stopped the tasks that they have stopped.
	Sessions, Stopped atomic.Int64
	// Received counts the bytes that workers have received, and Messages their assignment messages.
	Received, Messages atomic.Int64
	// DecodeEvery makes every nth worker decode the mesh, as real workers do. The others receive it and skip it, because
	// one process cannot do the work of hundreds of hosts. Zero means none. Set it before Grow.
	DecodeEvery int
	// Replaces enables rolling updates and Fail: workers report the held tasks that they have prepared, and each slot's
	// task is recorded. Set it before Grow.
	Replaces bool

	tb      testing.TB
	api     *client.Client
	manager *nodes.Node // serves api
	agents  sync.WaitGroup
	workers []*node
	byID    sync.Map
	slots   sync.Map // slotKey to runningTask

	handshakes *semaphore.Weighted
	// largeSubnets counts the subnets that Expose has chosen.
	largeSubnets int

	mu        sync.Mutex
	deploying map[string]*deployment // by service name
	latencies []time.Duration
	running   int
	placed    map[string]time.Time // when each replacement was assigned
}

// Start starts the managers. The first is the leader.
func Start(tb testing.TB, flags ...string) *Cluster {
	tb.Helper()
	c := &Cluster{Fleet: fleet.Start(tb, 3, 3, flags...), tb: tb, deploying: make(map[string]*deployment), placed: make(map[string]time.Time)}
	c.handshakes = semaphore.NewWeighted(concurrentHandshakes)
	_, err := c.Clients[0].Output(tb.Context(), "ip", "route", "add", "local", workerRange, "dev", "lo")
	c.must(err)
	for _, m := range c.Nodes {
		_, err := m.Output(tb.Context(), "ip", "route", "add", workerRange, "via", c.Clients[0].Addr.String())
		c.must(err)
		m.MustMuster("node", "update", "--availability", "pause", m.Name)
	}
	EnlargeIngress(tb, c.Nodes[0])
	c.connect(c.Nodes[0])
	c.serveControlPort()
	tb.Cleanup(func() {
		for _, n := range c.workers {
			n.kill()
		}
		c.agents.Wait()
	})
	return c
}

// EnlargeIngress replaces the ingress network with one that is large enough to give each node its own block of
// addresses.
func EnlargeIngress(tb testing.TB, manager *nodes.Node) {
	tb.Helper()
	remove := manager.MusterCommand(tb.Context(), "network", "rm", "ingress")
	remove.Stdin = strings.NewReader("y")
	if out, err := remove.CombinedOutput(); err != nil {
		tb.Fatalf("remove the ingress network: %v: %s", err, out)
	}
	manager.MustMuster("network", "create", "--ingress", "--subnet", "10.192.0.0/10", "ingress")
}

func (c *Cluster) must(err error) {
	c.tb.Helper()
	if err != nil {
		c.tb.Fatal(err)
	}
}

func (c *Cluster) connect(manager *nodes.Node) {
	api, err := client.Connect(c.tb.Context(), client.Config{Host: "unix://" + manager.Socket()})
	c.must(err)
	c.api = api
	c.manager = manager
	c.tb.Cleanup(func() { _ = api.Close() })
}

// serveControlPort accepts the connections with which the leader verifies the workers' addresses.
func (c *Cluster) serveControlPort() {
	l, err := c.Clients[0].Listen(c.tb.Context(), "0.0.0.0:"+mtls.DefaultPort)
	c.must(err)
	server := grpc.NewServer(grpc.Creds(credentials.NewTLS(&tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		n, ok := c.byID.Load(hello.ServerName)
		if !ok || n.(*node).dead.Load() {
			return nil, net.ErrClosed
		}
		own := func() *mtls.Credentials { return n.(*node).credentials }
		return mtls.Server{Credentials: own, Protocols: map[string]call.Callers{listen.ProtocolGRPC: call.Manager}}.TLS(), nil
	}})))
	go func() { _ = server.Serve(l) }()
	c.tb.Cleanup(server.Stop)
}

// Grow joins workers until the cluster has the given number of them, and waits until the leader has verified their
// addresses.
func (c *Cluster) Grow(workers int) {
	c.tb.Helper()
	token := strings.TrimSpace(c.Nodes[0].MustMuster("swarm", "join-token", "-q", "worker"))
	var managers []string
	for _, m := range c.Nodes {
		managers = append(managers, net.JoinHostPort(m.Addr.String(), mtls.DefaultPort))
	}
	var joins errgroup.Group
	joins.SetLimit(concurrentJoins)
	had := len(c.workers)
	for len(c.workers) < workers {
		n := c.newNode(len(c.workers))
		c.workers = append(c.workers, n)
		joins.Go(func() (err error) {
			n.credentials, _, err = mtls.Join(c.tb.Context(), managers[0], token, grpc.WithContextDialer(n.dial))
			return err
		})
	}
	c.must(joins.Wait())
	for group := range slices.Chunk(c.workers[had:], max(concurrentJoins, workers/50)) {
		for _, n := range group {
			c.run(n, managers)
		}
		c.awaitSessions(group)
	}
	c.await("all addresses to be verified", time.Second, func() bool {
		return !slices.ContainsFunc(c.list(), func(n *clusterpb.Node) bool { return len(n.GetFound()) == 0 })
	})
}

// run starts a worker's session agent.
func (c *Cluster) run(n *node, managers []string) {
	ctx, stop := context.WithCancel(context.Background())
	n.stop = stop
	c.byID.Store(n.credentials.Identity.NodeID, n)
	c.agents.Go(func() {
		_ = agent.Run(ctx, agent.Config{
			Managers: func() []string { return managers }, Handler: n, Log: slog.New(slog.DiscardHandler),
			Dial: n.connect,
		})
	})
}

func (c *Cluster) newNode(i int) *node {
	n := &node{cluster: c, addr: netip.AddrFrom4([4]byte{10, 78, byte(i / 250), byte(1 + i%250)}), stop: func() {}, due: wait.NewSignal(), unrecorded: make(map[uint64][]string)}
	n.decodesMesh = c.DecodeEvery > 0 && i%c.DecodeEvery == 0
	n.reports = report.New(n.due.Notify)
	n.registration = &dispatchpb.Register{
		Instance: id.New(), Images: []*clusterpb.NodeImage{{Name: imageName, Digest: imageDigest}}, AcceptsPatches: true,
		Description: &clusterpb.NodeDescription{
			Hostname: fmt.Sprint("worker", i+1), DataAddr: n.addr.String(), ControlAddr: net.JoinHostPort(n.addr.String(), mtls.DefaultPort),
			Platform: &clusterpb.Platform{Os: "linux", Architecture: "amd64"}, Resources: &clusterpb.Resources{NanoCpus: 64e9, MemoryBytes: 256 << 30},
			RoutesBlocks: true, HandlesStalePeers: true,
		},
	}
	return n
}

// list returns the nodes as the leader stores them.
func (c *Cluster) list() (all []*clusterpb.Node) {
	for r := new(controlpb.ListNodesRequest); ; {
		resp, err := c.api.Nodes().ListNodes(c.tb.Context(), r)
		c.must(err)
		for _, n := range resp.GetNodes() {
			all = append(all, n.GetNode())
		}
		if r.PageToken = resp.GetNextPageToken(); r.GetPageToken() == "" {
			return all
		}
	}
}

func (c *Cluster) awaitSessions(workers []*node) {
	c.await("all workers to have their assignments", 20*time.Millisecond, func() bool {
		return !slices.ContainsFunc(workers, func(n *node) bool { return !n.isSynced() })
	})
}

func (c *Cluster) await(goal string, interval time.Duration, reached func() bool) {
	c.tb.Helper()
	for start := time.Now(); !reached(); time.Sleep(interval) {
		if time.Since(start) > timeout {
			c.tb.Fatalf("timed out waiting for %s", goal)
		}
	}
}
