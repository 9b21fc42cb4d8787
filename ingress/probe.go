package ingress

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/google/nftables"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/echo"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/ingress/ruleset"
)

const (
	// dialTimeout limits how long a task may take to accept a connection.
	dialTimeout = 2 * time.Second
	// refusalTime is how long to wait for the rejection of a datagram.
	refusalTime = 300 * time.Millisecond
	// dials is the number of tasks that are probed concurrently. maxFindings limits the reported
	// lines.
	dials       = 16
	maxFindings = 50
)

// Fault is a kind of [Finding].
type Fault int

// The faults that callers distinguish.
const (
	// OtherFault has only its text.
	OtherFault Fault = iota
	// TunnelSilent is a node that does not respond through a tunnel.
	TunnelSilent
	// PathNarrow is a node that responds only to small packets.
	PathNarrow
	// ForwardDropped is a firewall rule that drops the packets this node forwards.
	ForwardDropped
	// PortShadowed is a published port that the host itself listens on.
	PortShadowed
)

// Finding is one thing that is wrong with the network of a node.
type Finding struct {
	Fault Fault
	// Text is a one-line, human-readable description.
	Text string
	// NodeID is the other affected node, if any.
	NodeID string
	// Ports are the affected ports, such as "4789/udp".
	Ports []string
}

// Error returns the text.
func (f *Finding) Error() string { return f.Text }

// appendError adds err to a list of findings unless it is nil.
func appendError(list []Finding, err error) []Finding {
	if f, ok := errors.AsType[*Finding](err); ok {
		return append(list, *f)
	}
	if err != nil {
		return append(list, Finding{Text: err.Error()})
	}
	return list
}

// silentTunnel returns the finding that a node does not respond on a UDP port.
func silentTunnel(n Node, port uint16, text string) Finding {
	return Finding{Fault: TunnelSilent, Text: text, NodeID: n.ID, Ports: []string{portKey{unix.IPPROTO_UDP, port}.String()}}
}

// Probe tests the paths that requests take and lists the problems in human-readable form. It finds
// nodes that do not respond through the tunnel or drop full-size packets, remote tasks that accept
// no connections, devices that do not forward, and third-party rules that drop forwarded packets.
// It changes nothing. It takes a few seconds if a probe gets no response.
func (p *Plane) Probe(ctx context.Context) []Finding {
	w := p.want.Load()
	if w == nil {
		return nil
	}
	var findings []Finding
	probe := prober{p, w}
	for _, look := range []func(context.Context) ([]Finding, error){probe.tunnels, probe.encrypted, probe.tasks, probe.devices} {
		found, err := look(ctx)
		findings = appendError(append(findings, found...), err)
	}
	for _, look := range []func(context.Context) error{p.Obstructed, p.Shadowed} {
		findings = appendError(findings, look(ctx))
	}
	if more := len(findings) - maxFindings; more > 0 {
		findings = append(findings[:maxFindings], Finding{Text: fmt.Sprintf("and %d more", more)})
	}
	return findings
}

// prober probes the paths of a plane's desired state.
type prober struct {
	*Plane
	want *Want
}

// tunnels probes each node through the tunnel.
func (p prober) tunnels(ctx context.Context) (findings []Finding, err error) {
	w, mtu := p.want, int(p.mtu.Load())
	if mtu == 0 {
		return nil, nil // there is no tunnel yet
	}
	found, err := surveyPaths(ctx, p.cfg.Netns, w, w.Nodes, mtu)
	if err != nil {
		return nil, err
	}
	for _, n := range found.silent {
		if allEncrypted(w.Networks) {
			continue // see encrypted
		}
		text := fmt.Sprintf("node %s does not answer through the tunnel: UDP port %d is closed on the way between %s and it, or open to packets of the state NEW alone, which these are not (UNTRACKED), or its data plane does not work",
			n.at(), vxlanPort(w, p.cfg), w.Self.Underlay.Unmap())
		findings = append(findings, silentTunnel(n, uint16(vxlanPort(w, p.cfg)), text))
	}
	for i, n := range found.narrow {
		lower := "lower"
		if found.most[i] > 0 {
			lower = fmt.Sprintf("%d at most", found.most[i]+overhead(w.Self.Underlay))
		}
		text := fmt.Sprintf("node %s answers through the tunnel, but not to packets of %d bytes: the way there carries less than the %d bytes of this node's device, so its MTU has to be %s",
			n.at(), mtu, mtu+overhead(w.Self.Underlay), lower)
		findings = append(findings, Finding{Fault: PathNarrow, Text: text, NodeID: n.ID})
	}
	return findings, nil
}

// at formats a node with the address that operators recognize.
func (n Node) at() string { return fmt.Sprintf("%s (%s)", n.Underlay.Unmap(), n.ID) }

// tasks connects to one published task of each node.
func (p prober) tasks(ctx context.Context) (findings []Finding, err error) {
	var mu sync.Mutex
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(dials)
	for _, n := range p.want.Nodes {
		e, published, ok := endpointOn(p.want, n)
		if !ok {
			continue
		}
		g.Go(func() error {
			if err := p.dial(ctx, e); err != nil {
				mu.Lock()
				defer mu.Unlock()
				text := fmt.Sprintf("task %s of node %s, published at %d/tcp, does not answer: %v; that node may drop what it forwards, ask \"muster node doctor\" there",
					e.Addr(), n.at(), published, err)
				findings = append(findings, Finding{Text: text, NodeID: n.ID, Ports: []string{portKey{unix.IPPROTO_TCP, published}.String()}})
			}
			return nil
		})
	}
	err = g.Wait()
	slices.SortFunc(findings, func(a, b Finding) int { return strings.Compare(a.Text, b.Text) })
	return findings, err
}

// endpointOn returns a published TCP endpoint of the node's tasks.
func endpointOn(w *Want, n Node) (e netip.AddrPort, published uint16, ok bool) {
	addrs := n.taskAddrs()
	for _, port := range w.Ports {
		for _, e := range port.Endpoints {
			if port.Protocol == unix.IPPROTO_TCP && slices.Contains(addrs, e.Addr4.Addr()) {
				return e.Addr4, port.Published, true
			}
		}
	}
	return netip.AddrPort{}, 0, false
}

// dial connects from this node. A refused connection counts as a response.
func (p prober) dial(ctx context.Context, to netip.AddrPort) error {
	return namespace.In(p.cfg.Netns, func() error {
		conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", to.String())
		if errors.Is(err, unix.ECONNREFUSED) {
			return nil
		}
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// Trace diagnoses the connections of this node's tasks.
type Trace struct{ Plane *Plane }

// inTask calls f in the network namespace of a task. taskID comes from an external caller.
func (t Trace) inTask(taskID string, f func() error) error {
	path := t.Plane.netns(taskID)
	if filepath.Base(taskID) != taskID || !namespace.Is(path) {
		return fmt.Errorf("no task %q is attached here: %w", taskID, errdefs.ErrNotFound)
	}
	return namespace.In(path, f)
}

// Connect tests whether a task can connect to an address, and returns the error if not. For UDP it
// sends an empty datagram, and nil means that the datagram was not rejected.
func (t Trace) Connect(ctx context.Context, taskID string, protocol uint8, to netip.AddrPort) error {
	network := "tcp"
	if protocol == unix.IPPROTO_UDP {
		network = "udp"
	}
	return t.inTask(taskID, func() error {
		conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, to.String())
		if err != nil {
			return plainly(err)
		}
		defer conn.Close()
		if network == "tcp" {
			return nil
		}
		if _, err := conn.Write(nil); err != nil {
			return plainly(err)
		}
		_ = conn.SetReadDeadline(time.Now().Add(refusalTime))
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			return plainly(err)
		}
		return nil
	})
}

// plainly returns the cause of a connection error, without the operation and the address.
func plainly(err error) error {
	if errno, ok := errors.AsType[unix.Errno](err); ok {
		return errno
	}
	if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("no answer in %s", dialTimeout)
	}
	return err
}

// Ways lists, in human-readable form, the problems with the tunnels to the given nodes, and the
// third-party rules that drop forwarded packets.
func (t Trace) Ways(ctx context.Context, nodeIDs []string) (lines []string) {
	w := t.Plane.want.Load()
	if w == nil {
		return []string{"the data plane of this node was told nothing yet"}
	}
	some := *w
	some.Nodes = slices.DeleteFunc(slices.Clone(w.Nodes), func(n Node) bool { return !slices.Contains(nodeIDs, n.ID) })
	found, err := prober{t.Plane, &some}.tunnels(ctx)
	for _, f := range appendError(appendError(found, err), t.Plane.Obstructed(ctx)) {
		lines = append(lines, f.Text)
	}
	return lines
}

// devices checks the devices on which client traffic may arrive.
func (p prober) devices(context.Context) (findings []Finding, err error) {
	err = p.in(func(k *kernel) error {
		links, err := whole(k.nl.LinkList)
		if err != nil {
			return fmt.Errorf("list devices: %w", err)
		}
		addrs, err := addrsOf(k.nl, nil)
		if err != nil {
			return fmt.Errorf("list addresses: %w", err)
		}
		families := make(map[int]map[string]bool) // of the addresses of each device
		for _, a := range addrs {
			if ip := prefix(a.IPNet).Addr(); ip.IsGlobalUnicast() {
				if families[a.LinkIndex] == nil {
					families[a.LinkIndex] = make(map[string]bool)
				}
				families[a.LinkIndex][map[bool]string{true: "ipv4", false: "ipv6"}[ip.Is4()]] = true
			}
		}
		for _, l := range links {
			name := l.Attrs().Name
			for _, family := range []string{"ipv4", "ipv6"} {
				path := "net/" + family + "/conf/" + name + "/forwarding"
				if v, err := readSysctl(path); err == nil && v == "0" && families[l.Attrs().Index][family] && name != "lo" {
					text := fmt.Sprintf("device %s does not forward: clients that come in by it reach no task; set %s to 1",
						name, strings.ReplaceAll(path, "/", "."))
					findings = append(findings, Finding{Text: text})
				}
			}
		}
		return nil
	})
	return findings, err
}

// Obstructed reports the third-party rules that drop the packets this node forwards, or returns
// nil. It sends test packets only if a rule could drop them.
func (p *Plane) Obstructed(ctx context.Context) error {
	if p.mtu.Load() == 0 {
		return nil // nothing is forwarded yet
	}
	var droppers []ruleset.Dropper
	err := namespace.In(p.cfg.Netns, func() (err error) {
		droppers, err = ruleset.Droppers(nftables.ChainHookForward)
		return err
	})
	if err != nil || len(droppers) == 0 {
		return err
	}
	lost, err := forwardingLost(ctx, p)
	if err != nil || !slices.Contains(lost[:], true) {
		return err
	}
	var names []string
	for _, d := range droppers {
		concerns := map[nftables.TableFamily]bool{nftables.TableFamilyIPv4: lost[0], nftables.TableFamilyIPv6: lost[1], nftables.TableFamilyINet: true}
		if concerns[d.Family] {
			names = append(names, d.String())
		}
	}
	text := fmt.Sprintf("%s of nftables drops what this node forwards: let it accept what comes from and goes to the devices %s and %s*; docs/guides/ports.md has the commands",
		strings.Join(names, ", "), Overlay, TaskLinkPrefix)
	return &Finding{Fault: ForwardDropped, Text: text}
}

// probeEnds returns the two endpoints of the forwarding test. Their addresses are not used
// elsewhere on a node.
func probeEnds() (ends [2]Task) {
	for i := range ends {
		addrs := []netip.Addr{
			netip.AddrFrom4([4]byte{169, 254, 1, byte(2 + i)}),
			netip.MustParseAddr(fmt.Sprintf("fd6d:7573:7465:7201::%d", 2+i)),
		}
		ends[i] = Task{ID: fmt.Sprintf("probe-%d", 1+i), Attachments: []Attachment{{Addrs: addrs}}}
	}
	return ends
}

// forwardingLost sends packets between two network namespaces that are attached like tasks. It
// reports, for IPv4 and IPv6, whether the packets are lost.
func forwardingLost(ctx context.Context, p *Plane) (lost [2]bool, err error) {
	release, err := alone(ctx, p) // only one probe may use these endpoints
	if err != nil {
		return lost, err
	}
	defer release()
	dir, err := os.MkdirTemp("", "muster-probe-")
	if err != nil {
		return lost, fmt.Errorf("make a place for network namespaces: %w", err)
	}
	defer os.Remove(dir)
	ipv6 := false
	ends := probeEnds()
	for _, t := range ends {
		netns := filepath.Join(dir, t.ID)
		if err := namespace.Create(netns); err != nil {
			return lost, err
		}
		defer namespace.Delete(netns) //nolint:errcheck // it goes with the machine at the latest
		ways, err := t.ways(nil)      // the routes of its only network
		if err != nil {
			return lost, err
		}
		err = p.in(func(k *kernel) error {
			ipv6 = k.ipv6 && int(p.mtu.Load()) >= leastMTU6
			return k.attach(ctx, t, ways, netns, int(p.mtu.Load()), 0)
		})
		defer p.in(func(k *kernel) error { return k.deleteLink(taskLink(t.ID)) }) //nolint:errcheck // it goes with the namespace
		if err != nil {
			return lost, fmt.Errorf("attach an end to try forwarding: %w", err)
		}
	}
	err = namespace.In(filepath.Join(dir, ends[0].ID), func() error {
		for i, to := range ends[1].addrs() {
			if to.Is6() && !ipv6 {
				continue
			}
			got, err := echo.Answered(ctx, []echo.Request{{To: to, Size: smallEcho}})
			if err != nil {
				return err
			}
			lost[i] = !got[0]
		}
		return nil
	})
	return lost, err
}
