package ingress

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/google/nftables"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/flows"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/listeners"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/tunnel"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/ingress/ruleset"
)

// attemptHoldTimeout is the time after which the kernel ends a hold, in case the daemon does not.
const attemptHoldTimeout = 5 * time.Second

// HoldAttempts probes the peers of w, which may be outdated, and drops this node's connection attempts to those that do
// not respond. The hold lasts until release is called, or for 5 s. release is nil if nothing is held. Its argument has
// the addresses that have lost their owners since w. See "Stale nodes" in ingress/DESIGN.md.
func (p *Plane) HoldAttempts(ctx context.Context, w *Want) (release func(outdated map[netip.Addr]bool) error, err error) {
	w, _ = desired.DropInvalidNodes(w) // Set logs them
	tunnels, err := p.silentTunnels(ctx, w)
	if len(tunnels) == 0 {
		return nil, err
	}
	err = p.in(func(k *kernel.Handle) error {
		for _, fam := range netstate.TableFamilies(k.IPv6) {
			t := ruleset.HoldAttempts(fam, cidr.OfFamily(tunnels, fam == nftables.TableFamilyIPv6), attemptHoldTimeout)
			if err := ruleset.Apply(ruleset.Changes{Rebuild: "a new hold"}, t); err != nil {
				return err
			}
		}
		return nil
	})
	return func(outdated map[netip.Addr]bool) error { return p.releaseAttempts(w, outdated) }, err
}

// silentTunnels returns the tunnel addresses of the peers that respond on no overlay.
func (p *Plane) silentTunnels(ctx context.Context, w *Want) (tunnels []netip.Addr, err error) {
	paths := tunnel.Paths(w, p.cfg.Port)
	if len(paths) == 0 {
		return nil, nil
	}
	answered, err := tunnel.PingOnce(ctx, p.cfg.Netns, w, paths)
	if err != nil {
		return nil, fmt.Errorf("probe the peers: %w", err)
	}
	responds := make(map[uint32]bool)
	for i, path := range paths {
		responds[path.Node.Index] = responds[path.Node.Index] || answered[i]
	}
	for index, ok := range responds {
		if !ok {
			tunnels = append(tunnels, reserved.Tunnel4(index), reserved.Tunnel6(index), reserved.EncryptedTunnel6(index))
		}
	}
	return tunnels, nil
}

// abortAttempts fails the tasks' pending attempts to the given addresses.
func (p *Plane) abortAttempts(to map[netip.Addr]bool) error {
	if len(to) == 0 {
		return nil
	}
	ids, err := p.Netns()
	for _, id := range ids {
		if path := p.cfg.netns(id); namespace.Is(path) {
			err = errors.Join(err, namespace.In(path, func() error { return listeners.AbortAttempts(to) }))
		}
	}
	return err
}

// releaseAttempts ends a hold. It first deletes the entries of the attempts that were balanced with the tables of w, and
// aborts the attempts to outdated addresses.
func (p *Plane) releaseAttempts(w *Want, outdated map[netip.Addr]bool) error {
	err := p.in(func(*kernel.Handle) error { return flows.DeleteUnanswered(w) })
	err = errors.Join(err, p.abortAttempts(outdated))
	return errors.Join(err, p.in(func(k *kernel.Handle) (err error) {
		for _, fam := range netstate.TableFamilies(k.IPv6) {
			err = errors.Join(err, ruleset.Remove(ruleset.ID{Family: fam, Name: reserved.AttemptsTable}))
		}
		return err
	}))
}
