package stories

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// caller is a task that calls others.
type caller struct {
	node *nodes.Node
	task string
}

// ports counts the connections, so that each gets its own source port. A connection that reuses a port within 10 s may
// be routed to a task that was just removed; see "Ends of connections" in ingress/DESIGN.md.
var ports atomic.Int64

// dialer returns a dial function that ignores its address argument. The function resolves name from the task, and
// connects to the first result.
func (c caller) dialer(name string) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		addr, err := c.find(name)
		if err != nil {
			return nil, err
		}
		return c.connect(ctx, addr)
	}
}

// find returns the first address that the task resolves for name.
func (c caller) find(name string) (addr string, err error) {
	addrs, rcode, err := fleet.LookUp(nodes.NamespaceOfTask(c.node, c.task), name)
	if err != nil || len(addrs) == 0 {
		return "", fmt.Errorf("look up %s: %s, %w", name, rcode, err)
	}
	return addrs[0], nil
}

// connect connects to port 80 of an address.
func (c caller) connect(ctx context.Context, addr string) (net.Conn, error) {
	for {
		local := &net.TCPAddr{Port: 5000 + int(ports.Add(1))%56000}
		conn, err := nodes.NamespaceOfTask(c.node, c.task).DialFrom(ctx, local, "tcp", net.JoinHostPort(addr, "80"))
		if errors.Is(err, syscall.EADDRINUSE) {
			// The counter wrapped around to a port that an earlier connection still holds. No packet was sent.
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("call %s: %w", addr, err)
		}
		return conn, nil
	}
}

// callTimeout is the call timeout, far longer than a successful call takes.
const callTimeout = time.Second

// get requests /whoami from an address and returns the response body.
func (c caller) get(addr string) (response string, err error) {
	client := &http.Client{Timeout: callTimeout, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return c.connect(ctx, addr) },
	}}
	resp, err := client.Get("http://192.0.2.1/whoami")
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return strings.TrimSpace(string(body)), err
}

// callRecord records a call by name: its start time, address and error.
type callRecord struct {
	name, addr string
	at         time.Time
	err        error
}

// keepCalling calls each name repeatedly until stop is called.
func (c caller) keepCalling(names ...string) (stop func() []callRecord) {
	var mu sync.Mutex
	var all []callRecord
	var calling sync.WaitGroup
	end := make(chan struct{})
	for _, name := range names {
		calling.Go(func() {
			for {
				select {
				case <-end:
					return
				case <-time.After(5 * time.Millisecond):
				}
				one := callRecord{name: name, at: time.Now()}
				if one.addr, one.err = c.find(name); one.err == nil {
					_, one.err = c.get(one.addr)
				}
				mu.Lock()
				all = append(all, one)
				mu.Unlock()
			}
		})
	}
	return func() []callRecord {
		close(end)
		calling.Wait()
		return all
	}
}
