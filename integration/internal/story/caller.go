package story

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

// Caller is a task that calls others.
type Caller struct {
	Node *nodes.Node
	Task string
}

// ports counts the connections, so that each gets its own source port. A connection that reuses a port within 10 s may
// be routed to a task that was just removed; see "Ends of connections" in ingress/DESIGN.md.
var ports atomic.Int64

// Dialer returns a dial function that ignores its address argument. The function resolves name from the task, and
// connects to the first result.
func (c Caller) Dialer(name string) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		addr, err := c.find(name)
		if err != nil {
			return nil, err
		}
		return c.connect(ctx, addr)
	}
}

// find returns the first address that the task resolves for name.
func (c Caller) find(name string) (addr string, err error) {
	addrs, rcode, err := fleet.LookUp(nodes.NamespaceOfTask(c.Node, c.Task), name)
	if err != nil || len(addrs) == 0 {
		return "", fmt.Errorf("look up %s: %s, %w", name, rcode, err)
	}
	return addrs[0], nil
}

// connect connects to port 80 of an address.
func (c Caller) connect(ctx context.Context, addr string) (net.Conn, error) {
	for {
		local := &net.TCPAddr{Port: 5000 + int(ports.Add(1))%56000}
		conn, err := nodes.NamespaceOfTask(c.Node, c.Task).DialFrom(ctx, local, "tcp", net.JoinHostPort(addr, "80"))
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

// CallTimeout is the call timeout, far longer than a successful call takes.
const CallTimeout = time.Second

// Get requests /whoami from an address and returns the response body.
func (c Caller) Get(addr string) (response string, err error) {
	client := &http.Client{Timeout: CallTimeout, Transport: &http.Transport{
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

// CallRecord records a call by name: its start time, address and error.
type CallRecord struct {
	Name, Addr string
	At         time.Time
	Err        error
}

// KeepCalling calls each name repeatedly until stop is called.
func (c Caller) KeepCalling(names ...string) (stop func() []CallRecord) {
	var mu sync.Mutex
	var all []CallRecord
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
				one := CallRecord{Name: name, At: time.Now()}
				if one.Addr, one.Err = c.find(name); one.Err == nil {
					_, one.Err = c.Get(one.Addr)
				}
				mu.Lock()
				all = append(all, one)
				mu.Unlock()
			}
		})
	}
	return func() []CallRecord {
		close(end)
		calling.Wait()
		return all
	}
}
