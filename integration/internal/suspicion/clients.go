package suspicion

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/internal/wait"
)

const (
	// interval is the time between two requests to a target.
	interval = 200 * time.Millisecond
	// timeout is the time after which a request hangs.
	timeout = 3 * time.Second
)

// entry is the kind of address at which a request enters a node.
type entry string

const (
	viaPort   entry = "port"
	viaRoute  entry = "route"
	viaHealth entry = "health"
	viaName   entry = "name"
	viaVIP    entry = "VIP"
	// viaLoopback reaches the single replica inside its own network namespace, and so shows when it stops.
	viaLoopback entry = "loopback"
)

// target is a service as a client reaches it through a node. The health URL has no service.
type target struct {
	node    string
	entry   entry
	service string
}

func (t target) String() string {
	return strings.TrimSpace(fmt.Sprint(t.node, " ", t.entry, " ", t.service))
}

// outcome is the result of a request. Other values are an HTTP status or an unexpected error.
type outcome string

const (
	served      outcome = "served"
	refused     outcome = "refused"
	hung        outcome = "hung"
	unresolved  outcome = "not resolved"
	unavailable outcome = "status 503"
	notFound    outcome = "status 404"
)

// replica identifies the task that has responded.
type replica struct{ service, node, task, version string }

// sample is one request.
type sample struct {
	target
	start   time.Time
	took    time.Duration
	outcome outcome
	by      replica
}

// client sends requests to one target, each over a new connection.
type client struct {
	target
	url  string
	dial func(ctx context.Context) (net.Conn, error)
}

var errUnresolved = errors.New("the name was not resolved")

// dialer returns a function that connects from a namespace to a fixed address.
func dialer(from *nodes.Namespace, addr netip.Addr, port int) func(context.Context) (net.Conn, error) {
	return func(ctx context.Context) (net.Conn, error) {
		return from.Dial(ctx, "tcp", netip.AddrPortFrom(addr, uint16(port)).String())
	}
}

// visitors returns the clients outside the cluster.
func (c *Cluster) visitors(services []service) (all []client) {
	from := &c.Clients[0].Namespace
	for _, n := range c.Nodes {
		proxy := dialer(from, n.Addr, 80)
		all = append(all, client{target{n.Name, viaHealth, ""}, "http://" + n.Addr.String() + "/.well-known/muster/health", proxy})
		for _, s := range services {
			if url := "http://" + s.name + ".test/"; s.port != 0 {
				all = append(all, client{target{n.Name, viaPort, s.name}, url, dialer(from, n.Addr, s.port)})
				all = append(all, client{target{n.Name, viaRoute, s.name}, url, proxy})
			}
		}
	}
	return all
}

// taskClients returns the clients inside the victim's tasks.
func (c *Cluster) taskClients(t *testing.T) []client {
	t.Helper()
	from := c.namespaceOf(caller)
	resolve := func() (netip.Addr, error) {
		addrs, _, err := fleet.LookUp(from, elsewhere)
		if err != nil || len(addrs) == 0 {
			return netip.Addr{}, errUnresolved
		}
		return netip.ParseAddr(addrs[0])
	}
	byName := func(ctx context.Context) (net.Conn, error) {
		addr, err := resolve()
		if err != nil {
			return nil, err
		}
		return dialer(from, addr, 8080)(ctx)
	}
	var vip netip.Addr
	nodes.Eventually(t, "the VIP of "+elsewhere, fleet.Converge, func() (err error) {
		vip, err = resolve()
		return err
	})
	const url = "http://task.test/"
	return []client{
		{target{c.victim.Name, viaName, elsewhere}, url, byName},
		{target{c.victim.Name, viaVIP, elsewhere}, url, dialer(from, vip, 8080)},
		{target{c.victim.Name, viaLoopback, single}, url, dialer(c.namespaceOf(single), netip.MustParseAddr("127.0.0.1"), 8080)},
	}
}

// request sends one request.
func (c client) request() sample {
	s := sample{target: c.target, start: time.Now()}
	status, body, err := c.get()
	s.took = time.Since(s.start)
	switch {
	case err != nil:
		s.outcome = outcomeOf(err)
	case status != http.StatusOK:
		s.outcome = outcome(fmt.Sprint("status ", status))
	default:
		s.outcome = served
		// The body is "SERVICE.NODE.TASK VERSION". Any other body leaves the service empty, which is a wrong answer.
		if f := strings.Fields(strings.ReplaceAll(body, ".", " ")); len(f) == 4 {
			s.by = replica{service: f[0], node: f[1], task: f[2], version: f[3]}
		}
	}
	return s
}

func (c client) get() (status int, body string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	// The transport's own context for a dial outlives the request.
	dial := func(context.Context, string, string) (net.Conn, error) { return c.dial(ctx) }
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.url, nil)
	if err != nil {
		return 0, "", err
	}
	response, err := (&http.Transport{DisableKeepAlives: true, DialContext: dial}).RoundTrip(request)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return response.StatusCode, string(text), err
}

// outcomeOf classifies an error. It omits addresses, so that equal failures can be counted together.
func outcomeOf(err error) outcome {
	netErr, isNetErr := errors.AsType[net.Error](err)
	errno, isErrno := errors.AsType[syscall.Errno](err)
	switch {
	case errors.Is(err, errUnresolved):
		return unresolved
	case errno == syscall.ECONNREFUSED, errno == syscall.ECONNRESET, errno == syscall.EPIPE:
		return refused
	case isNetErr && netErr.Timeout():
		return hung
	case isErrno:
		return outcome(errno.Error())
	default:
		return outcome(err.Error())
	}
}

// awaitServing waits until every client gets a response.
func awaitServing(t *testing.T, clients []client) {
	t.Helper()
	for _, c := range clients {
		nodes.Eventually(t, c.String()+" to respond", fleet.Converge, func() error {
			if s := c.request(); s.outcome != served {
				return errors.New(string(s.outcome))
			}
			return nil
		})
	}
}

// startClients sends requests at a fixed rate, also while earlier ones hang. stop returns them in the order of their
// start.
func startClients(clients []client) (stop func() []sample) {
	ctx, cancel := context.WithCancel(context.Background())
	var mu sync.Mutex
	var samples []sample
	var running sync.WaitGroup
	for i, c := range clients {
		running.Go(func() {
			wait.Sleep(ctx, interval*time.Duration(i)/time.Duration(len(clients))) // spreads the load
			for wait.Sleep(ctx, interval) {
				running.Go(func() {
					s := c.request()
					mu.Lock()
					defer mu.Unlock()
					samples = append(samples, s)
				})
			}
		})
	}
	return sync.OnceValue(func() []sample {
		cancel()
		running.Wait()
		slices.SortFunc(samples, func(a, b sample) int { return a.start.Compare(b.start) })
		return samples
	})
}
