// Package traffic tells how much a node's tasks are called. Open connections are counted
// in conntrack. That forgets most short ones at once, so a table of nftables notes when
// the last one began; it is made when the node is first asked.
package traffic

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/census"
	"github.com/muster/muster/ingress/conntrack"
	"github.com/muster/muster/ingress/ruleset"
)

// Traffic is what leads to one address, without the node's health checks.
type Traffic struct {
	// Connections are the open ones of TCP.
	Connections int
	// Idle is for how long no flow of any protocol is known to have begun; 0 while one is open.
	Idle time.Duration
}

// Meter measures in the network namespace of the calling thread.
type Meter struct {
	census    *census.Census[Traffic]
	taskLinks string
	// madeAt is when this process last made a table, which knows nothing of the time
	// before. The census guards it.
	madeAt time.Time
}

// NewMeter returns a meter for the tasks whose devices' names begin with the prefix.
func NewMeter(taskLinkPrefix string) *Meter {
	m := &Meter{taskLinks: taskLinkPrefix + "*"}
	m.census = census.New(m.list)
	return m
}

// Measure returns the traffic to each address. Calls share their counts, and wait where
// these are costly: see package census.
func (m *Meter) Measure(ctx context.Context, addrs []netip.Addr) (map[netip.Addr]Traffic, error) {
	return m.census.Count(ctx, addrs)
}

func (m *Meter) list(addrs []netip.Addr) (map[netip.Addr]Traffic, time.Duration, error) {
	runtime.LockOSThread() // its time is measured
	defer runtime.UnlockOSThread()
	began := census.ThreadTime()
	found, err := m.idle(addrs)
	if err == nil {
		err = addOpen(found, addrs)
	}
	return found, census.ThreadTime() - began, err
}

// idle returns for how long no flow to each address has begun.
func (m *Meter) idle(addrs []netip.Addr) (found map[netip.Addr]Traffic, err error) {
	found = make(map[netip.Addr]Traffic, len(addrs))
	calls := make(map[nftables.TableFamily]map[netip.Addr]time.Duration)
	for _, a := range addrs {
		family := nftables.TableFamilyIPv4
		if a.Is6() {
			family = nftables.TableFamilyIPv6
		}
		if calls[family] == nil {
			if calls[family], err = m.lastCalls(family); err != nil {
				return nil, err
			}
		}
		ago, called := calls[family][a]
		if !called {
			ago = time.Since(m.madeAt)
		}
		found[a] = Traffic{Idle: ago}
	}
	return found, nil
}

// lastCalls reads the table of a family, after making it if it is missing or was changed.
func (m *Meter) lastCalls(family nftables.TableFamily) (map[netip.Addr]time.Duration, error) {
	if t := ruleset.NewCalls(family, m.taskLinks); !t.HoldsRules() {
		if err := ruleset.Apply(ruleset.Changes{Rebuild: "it is missing or differs"}, t); err != nil {
			return nil, err
		}
		m.madeAt = time.Now()
	}
	return ruleset.LastCalls(family)
}

// addOpen adds the flows that are open now.
func addOpen(found map[netip.Addr]Traffic, addrs []netip.Addr) error {
	own, err := ownAddrs()
	if err != nil {
		return err
	}
	c, err := conntrack.Dial()
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Each(conntrack.Filter{Servers: addrs}, func(f *conntrack.Flow) {
		switch task := f.Server.Addr(); {
		case own[f.Client] && f.Called == f.Server: // a health check
		case f.Client == task: // a task's connection to itself is no load
		case f.IsOpen() && f.TCPState >= conntrack.TCPEstablished: // a forged SYN is no load
			found[task] = Traffic{Connections: found[task].Connections + 1}
		case f.Protocol != unix.IPPROTO_TCP: // open until conntrack forgets it
			found[task] = Traffic{Connections: found[task].Connections}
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
