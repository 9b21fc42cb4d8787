// Package kuberelay implements the Service default/kubernetes. It listens inside the network namespaces of a node's
// pods, and copies each connection to a manager that serves the Kubernetes API. The pod's TLS ends at that manager.
package kuberelay

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/muster/muster/dispatcher/agent"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/quota"
	"github.com/muster/muster/internal/repeat"
	"github.com/muster/muster/internal/wait"
)

// Protocol is the ALPN protocol of relayed connections on a manager's control port.
const Protocol = "muster-kube/1"

const (
	// maxConnections limits the connections from one network namespace.
	maxConnections = 256
	// connectTimeout is how long a connection waits for a manager.
	connectTimeout = 10 * time.Second
	retryDelay     = 200 * time.Millisecond
)

// Listen opens the relay's socket in the network namespace at a path, or in the host's if the path is empty.
func Listen(netns string) (l net.Listener, err error) {
	err = namespace.In(netns, func() (err error) {
		l, err = net.Listen("tcp4", net.JoinHostPort(kubename.APIAddress, strconv.Itoa(kubename.RelayPort))) //nolint:noctx // Listen does not block
		return err
	})
	return l, err
}

// Relay serves the pods of one node.
type Relay struct {
	listen   func(netns string) (net.Listener, error)
	dial     func(ctx context.Context, addr string) (net.Conn, error)
	log      *slog.Logger
	failures repeat.Filter

	mu       sync.Mutex
	served   map[string]func() // closes the listener and its connections, by namespace
	managers []string
	tunnels  map[net.Conn]string // the manager of each open connection
}

// New returns an idle relay. dial opens a connection with [Protocol] to a manager's control address.
func New(listen func(netns string) (net.Listener, error), dial func(ctx context.Context, addr string) (net.Conn, error), log *slog.Logger) *Relay {
	return &Relay{listen: listen, dial: dial, log: log, served: make(map[string]func()), tunnels: make(map[net.Conn]string)}
}

// Set makes the relay listen in exactly these namespaces before it returns. A namespace that fails is tried again by the
// next call. Set ends the connections to all other managers, because a manager that has lost power does not.
func (r *Relay) Set(namespaces map[string]bool, managers []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.managers = managers
	for tunnel, manager := range r.tunnels {
		if !slices.Contains(managers, manager) {
			_ = tunnel.SetDeadline(time.Now()) // unlike Close, this cannot block
		}
	}
	for netns, stop := range r.served {
		if !namespaces[netns] {
			stop()
			delete(r.served, netns)
		}
	}
	for netns := range namespaces {
		if r.served[netns] == nil {
			r.open(netns)
		}
	}
}

func (r *Relay) open(netns string) {
	l, err := r.listen(netns)
	if err != nil {
		r.warn("listen", err)
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	r.served[netns] = func() {
		cancel()
		_ = l.Close()
	}
	go r.accept(ctx, quota.Listener(l, maxConnections, maxConnections))
}

func (r *Relay) warn(step string, err error) {
	if skipped, ok := r.failures.Pass(step); ok {
		r.log.Warn("a pod cannot reach the Kubernetes API", "step", step, "not_logged", skipped, "err", err)
	}
}

func (r *Relay) accept(ctx context.Context, l net.Listener) {
	for {
		client, err := l.Accept()
		if err == nil {
			go r.forward(ctx, client)
		} else if !wait.Sleep(ctx, retryDelay) {
			return
		}
	}
}

// forward copies in both directions until either side closes, or ctx is done.
func (r *Relay) forward(ctx context.Context, client net.Conn) {
	defer client.Close()
	tunnel, manager, err := r.connect(ctx)
	if err != nil {
		r.warn("connect", err)
		return
	}
	defer tunnel.Close()
	defer r.track(tunnel, manager)()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	pipe := func(to, from net.Conn) {
		defer cancel()
		_, _ = io.Copy(to, from)
	}
	go pipe(tunnel, client)
	go pipe(client, tunnel)
	<-ctx.Done()
}

func (r *Relay) track(tunnel net.Conn, manager string) (untrack func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tunnels[tunnel] = manager
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.tunnels, tunnel)
	}
}

// connect returns a connection to the first manager that responds.
func (r *Relay) connect(ctx context.Context) (tunnel net.Conn, manager string, err error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	err = errors.New("no manager with --kube-addr responds")
	for {
		for a := range agent.Beside(ctx, r.shuffledManagers(), r.dial, func(c net.Conn) { _ = c.Close() }) {
			if a.Err == nil {
				return a.Conn, a.Addr, nil
			}
			err = a.Err
		}
		if !wait.Sleep(ctx, retryDelay) {
			return nil, "", err
		}
	}
}

func (r *Relay) shuffledManagers() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	addrs := slices.Clone(r.managers)
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	return addrs
}
