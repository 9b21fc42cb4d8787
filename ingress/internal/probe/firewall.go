package probe

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/nftables"

	"github.com/muster/muster/ingress/echo"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/pathmtu"
	"github.com/muster/muster/ingress/internal/plan"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/tasknet"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/ingress/ruleset"
)

// Firewall reports the third-party rules that drop forwarded packets. It does not use the Want.
func (p Prober) Firewall(ctx context.Context) error {
	if p.MTU() == 0 {
		return nil // nothing is forwarded yet
	}
	var droppers []ruleset.Dropper
	err := namespace.In(p.Netns, func() (err error) {
		droppers, err = ruleset.Droppers(nftables.ChainHookForward)
		return err
	})
	if err != nil || len(droppers) == 0 {
		return err
	}
	lost, err := p.forwardingLost(ctx)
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
	text := fmt.Sprintf("nftables %s drops traffic that this node forwards: allow traffic from and to the devices %s and %s*; docs/guides/ports.md has the commands",
		strings.Join(names, ", "), reserved.Overlay, reserved.TaskLinkPrefix)
	return &Finding{Fault: ForwardDropped, Text: text}
}

// forwardingLost sends packets between two network namespaces that are attached like tasks. It
// reports, for IPv4 and IPv6, whether the packets are lost.
func (p Prober) forwardingLost(ctx context.Context) (lost [2]bool, err error) {
	release, err := p.Lock(ctx) // only one probe may use these endpoints
	if err != nil {
		return lost, err
	}
	defer release()
	dir, err := os.MkdirTemp("", "muster-probe-")
	if err != nil {
		return lost, fmt.Errorf("create directory for network namespaces: %w", err)
	}
	defer os.Remove(dir)
	ipv6 := false
	ends := plan.ProbeTasks()
	for _, t := range ends {
		netns := filepath.Join(dir, t.ID)
		if err := namespace.Create(netns); err != nil {
			return lost, err
		}
		defer namespace.Delete(netns)         //nolint:errcheck // best effort; a reboot removes the namespace
		routes, err := tasknet.Routes(t, nil) // the routes of its only network
		if err != nil {
			return lost, err
		}
		err = kernel.In(p.Netns, func(k *kernel.Handle) error {
			ipv6 = k.IPv6 && p.MTU() >= reserved.MinMTU6
			return tasknet.Attach(ctx, k, t, routes, netns, p.MTU(), 0)
		})
		defer kernel.In(p.Netns, func(k *kernel.Handle) error { return k.DeleteLink(reserved.TaskLink(t.ID)) }) //nolint:errcheck // the veth is deleted with the namespace anyway
		if err != nil {
			return lost, fmt.Errorf("attach an endpoint for the forwarding probe: %w", err)
		}
	}
	err = namespace.In(filepath.Join(dir, ends[0].ID), func() error {
		for i, to := range desired.TaskAddrs(ends[1]) {
			if to.Is6() && !ipv6 {
				continue
			}
			got, err := echo.Answered(ctx, []echo.Request{{To: to, Size: pathmtu.SmallEcho}})
			if err != nil {
				return err
			}
			lost[i] = !got[0]
		}
		return nil
	})
	return lost, err
}
