package probe

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/internal/text"
)

const (
	// A round probes endpointBatch endpoints in turn, and those that have failed.
	endpointBatch = 6
	// failedRounds is the number of consecutive failures after which an endpoint is reported.
	failedRounds = 4
	synTimeout   = time.Second
	// discardPort is probed in a task that has no known TCP port. A reset is a response too.
	discardPort = 9
)

// Endpoints detects local tasks that do not respond to connection attempts. The zero value is ready to use.
type Endpoints struct {
	known map[netip.AddrPort]*results
	round int
}

// results has the round of an endpoint's last probe, the number of its responses, and its consecutive failures.
type results struct {
	task                    string
	round, answered, failed int
}

// Check runs one round, and returns a [Finding] if some tasks keep failing. Calls must not overlap.
func (e *Endpoints) Check(ctx context.Context, netns string, tasks []desired.Task) error {
	return e.check(tasks, func(to netip.AddrPort) error { return namespace.In(netns, func() error { return sendSYN(ctx, to) }) })
}

func (e *Endpoints) check(tasks []desired.Task, send func(netip.AddrPort) error) error {
	old := e.known
	e.known, e.round = make(map[netip.AddrPort]*results), e.round+1
	for _, t := range tasks {
		ports := slices.Concat(t.Ports, []desired.Listener{{Protocol: unix.IPPROTO_TCP, Port: discardPort}})
		port := ports[slices.IndexFunc(ports, func(l desired.Listener) bool { return l.Protocol == unix.IPPROTO_TCP })].Port
		if addrs := desired.TaskAddrs(t); len(addrs) > 0 && addrs[0].Is4() {
			p := netip.AddrPortFrom(addrs[0], port)
			e.known[p] = cmp.Or(old[p], &results{})
			e.known[p].task = t.ID
		}
	}
	var probing sync.WaitGroup
	for i, p := range slices.SortedFunc(maps.Keys(e.known), func(a, b netip.AddrPort) int { return e.known[a].round - e.known[b].round }) {
		if r := e.known[p]; i < endpointBatch || r.failed > 0 {
			r.round = e.round
			probing.Go(func() { r.record(send(p), p.Port() != discardPort) })
		}
	}
	probing.Wait()
	var failing []string
	for p, r := range e.known {
		if r.failed >= failedRounds {
			failing = append(failing, fmt.Sprintf("%s (%s)", r.task, p.Addr()))
		}
	}
	if slices.Sort(failing); len(failing) == 0 {
		return nil
	}
	return &Finding{Text: "tasks do not respond to connection attempts from their own node, for an unknown reason: " + text.List(failing, 3)}
}

// record ignores the failures that a deliberate restriction can cause: the host's firewall for its own processes, and
// the task's own firewall on a port that it does not serve.
func (r *results) record(err error, isServed bool) {
	isLost := errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, unix.EHOSTUNREACH) || errors.Is(err, unix.ECONNREFUSED)
	if r.failed++; !isLost || !isServed && r.answered < 2 {
		r.failed = 0
	}
	if err == nil {
		r.answered++
	}
}

// sendSYN returns nil if an IPv4 address responds to a SYN. No socket has the source port, so the kernel resets the
// half-open connection, and the application never sees it.
func sendSYN(ctx context.Context, to netip.AddrPort) error {
	conn, err := new(net.Dialer).DialContext(ctx, "ip4:tcp", to.Addr().String())
	if err != nil {
		return err
	}
	defer conn.Close()
	from, _ := netip.ParseAddr(conn.LocalAddr().String())
	if _, err := conn.Write(firstPacket(unix.IPPROTO_TCP, netip.AddrPortFrom(from, sourcePort), to)[ipv4.HeaderLen:]); err != nil {
		return err
	}
	_ = conn.SetReadDeadline(time.Now().Add(synTimeout))
	for packet := make([]byte, 64); ; {
		if _, err := conn.Read(packet); err != nil || binary.BigEndian.Uint16(packet[4*(packet[0]&0xf)+2:]) == sourcePort {
			return err
		}
	}
}
