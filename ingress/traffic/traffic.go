// Package traffic measures the traffic to a node's tasks. Open connections are counted in conntrack. Conntrack deletes
// the entries of most short connections immediately, so an nftables table records when the last connection started. The
// table is created on the first measurement.
package traffic

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/census"
	"github.com/muster/muster/ingress/conntrack"
	"github.com/muster/muster/ingress/ruleset"
)

// Traffic describes the traffic to one address, excluding the node's health checks.
type Traffic struct {
	// Connections is the number of open TCP connections.
	Connections int
	// Idle is the time since the last known flow of any protocol started; 0 while a flow is open.
	Idle time.Duration
}

// Meter measures in the network namespace of the calling thread.
type Meter struct {
	census    *census.Census[usage]
	taskLinks string
	// createdAt is when this process last created a table. The table has no data from before that time. The field needs
	// no lock: it is used only during a count, and package census runs one count at a time.
	createdAt time.Time
}

// usage is the result of one count for one address.
type usage struct {
	Traffic
	// ports has the TCP ports of the open connections.
	ports map[uint16]bool
}

// NewMeter returns a meter for the tasks whose device names start with the prefix.
func NewMeter(taskLinkPrefix string) *Meter {
	m := &Meter{taskLinks: taskLinkPrefix + "*"}
	m.census = census.New(m.list)
	return m
}

// Measure returns the traffic to each address. Concurrent calls share one count, and are delayed if counting is
// expensive; see package census.
func (m *Meter) Measure(ctx context.Context, addrs []netip.Addr) (map[netip.Addr]Traffic, error) {
	counted, err := m.census.Count(ctx, addrs)
	if err != nil {
		return nil, err
	}
	found := make(map[netip.Addr]Traffic, len(counted))
	for a, u := range counted {
		found[a] = u.Traffic
	}
	return found, nil
}

// UsedPorts is like Measure, but returns the TCP ports that have an open connection or a recent connection attempt.
func (m *Meter) UsedPorts(ctx context.Context, addrs []netip.Addr) (used []netip.AddrPort, err error) {
	counted, err := m.census.Count(ctx, addrs)
	if err != nil {
		return nil, err
	}
	families := make(map[nftables.TableFamily]bool)
	for _, a := range addrs {
		families[familyOf(a)] = true
		for port := range counted[a].ports {
			used = append(used, netip.AddrPortFrom(a, port))
		}
	}
	for family := range families {
		called, err := ruleset.CalledPorts(family)
		if err != nil {
			return nil, err
		}
		used = append(used, slices.DeleteFunc(called, func(to netip.AddrPort) bool { return !slices.Contains(addrs, to.Addr()) })...)
	}
	slices.SortFunc(used, netip.AddrPort.Compare)
	return slices.Compact(used), nil
}

func familyOf(a netip.Addr) nftables.TableFamily {
	if a.Is6() {
		return nftables.TableFamilyIPv6
	}
	return nftables.TableFamilyIPv4
}

func (m *Meter) list(addrs []netip.Addr) (map[netip.Addr]usage, time.Duration, error) {
	runtime.LockOSThread() // thread time is measured
	defer runtime.UnlockOSThread()
	start := census.ThreadTime()
	found, err := m.idle(addrs)
	if err == nil {
		err = addOpen(found, addrs)
	}
	return found, census.ThreadTime() - start, err
}

// idle returns the time since the last flow to each address started.
func (m *Meter) idle(addrs []netip.Addr) (found map[netip.Addr]usage, err error) {
	found = make(map[netip.Addr]usage, len(addrs))
	calls := make(map[nftables.TableFamily]map[netip.Addr]time.Duration)
	for _, a := range addrs {
		family := familyOf(a)
		if calls[family] == nil {
			if calls[family], err = m.lastCalls(family); err != nil {
				return nil, err
			}
		}
		ago, called := calls[family][a]
		if !called {
			ago = time.Since(m.createdAt)
		}
		found[a] = usage{Traffic{Idle: ago}, make(map[uint16]bool)}
	}
	return found, nil
}

// lastCalls reads the table of a family. It first recreates the table if it is missing or was
// modified.
func (m *Meter) lastCalls(family nftables.TableFamily) (map[netip.Addr]time.Duration, error) {
	if t := ruleset.NewCalls(family, m.taskLinks); !t.HoldsRules() {
		if err := ruleset.Apply(ruleset.Changes{Rebuild: "it is missing or differs"}, t); err != nil {
			return nil, err
		}
		m.createdAt = time.Now()
	}
	return ruleset.LastCalls(family)
}

// addOpen adds the flows that are open now.
func addOpen(found map[netip.Addr]usage, addrs []netip.Addr) error {
	own, err := ownAddrs()
	if err != nil {
		return err
	}
	c, err := conntrack.Dial()
	if err != nil {
		return err
	}
	defer c.Close()
	isInUse := conntrack.InUse()
	return c.Each(conntrack.Filter{Servers: addrs}, func(f *conntrack.Flow) {
		task := f.Server.Addr()
		u, requested := found[task]
		switch {
		case !requested:
		case own[f.Client] && f.Called == f.Server && f.Mark != ruleset.ProxyMark: // skip health checks
		case f.Client == task: // a task's connection to itself is not load
		// Count only established connections, so that a spoofed SYN does not count as load.
		case isInUse(f) && f.TCPState >= conntrack.TCPEstablished:
			u.ports[f.Server.Port()] = true
			found[task] = usage{Traffic{Connections: u.Connections + 1}, u.ports}
		case f.Protocol != unix.IPPROTO_TCP: // a non-TCP flow counts as open until its conntrack entry expires
			found[task] = usage{Traffic{Connections: u.Connections}, u.ports}
		}
	})
}

func ownAddrs() (map[netip.Addr]bool, error) {
	list, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("list the node's addresses: %w", err)
	}
	own := make(map[netip.Addr]bool)
	for _, a := range list {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			own[p.Addr()] = true
		}
	}
	return own, nil
}
