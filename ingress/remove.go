package ingress

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/set"
	"github.com/muster/muster/ingress/internal/sysctl"
	"github.com/muster/muster/ingress/ruleset"
)

// Remove deletes all of the data plane's kernel state, including task attachments. It must not be
// called while Run is running.
func (p *Plane) Remove(ctx context.Context) error {
	release, err := alone(ctx, p)
	if err != nil {
		return err
	}
	defer release()
	p.known = nil
	return errors.Join(p.in(func(k *kernel) error { return k.remove() }), p.encryption.Remove())
}

// remove deletes everything that uses our names and numbers, regardless of who created it. Sysctls
// stay, because other software may rely on them by now.
func (k *kernel) remove() error {
	for _, fam := range netstate.TableFamilies(k.ipv6) {
		for _, name := range []string{ruleset.Mesh, ruleset.Zones, ruleset.Calls} {
			if err := ruleset.Remove(ruleset.ID{Family: fam, Name: name}); err != nil {
				return err
			}
		}
	}
	links, err := k.taskLinks()
	if err != nil {
		return err
	}
	for name := range links {
		if err := k.deleteLink(name); err != nil {
			return err
		}
	}
	have := netstate.New()
	on, err := k.readOverlays(have)
	if err != nil {
		return err
	}
	if err := k.readRoutes(have, on); err != nil {
		return err
	}
	if err := k.readRules(have); err != nil {
		return err
	}
	if err := k.takeAway(on, have, netstate.New()); err != nil {
		return err
	}
	return each(slices.Collect(maps.Keys(on)), k.deleteLink)
}

// taskLinks returns the host's ends of tasks' veths by name.
func (k *kernel) taskLinks() (map[string]netlink.Link, error) {
	list, err := whole(k.nl.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list devices: %w", err)
	}
	links := make(map[string]netlink.Link)
	for _, l := range list {
		// The alias is the task ID. A third-party device with the same prefix has no alias.
		if l.Type() == "veth" && strings.HasPrefix(l.Attrs().Name, TaskLinkPrefix) && l.Attrs().Alias != "" {
			links[l.Attrs().Name] = l
		}
	}
	return links, nil
}

// attachedTasks reports which tasks have a correctly configured veth, with routes to exactly their
// addresses. left lists the extra routed addresses, which a task had in networks that it has left.
func (k *kernel) attachedTasks(tasks []Task) (attached map[string]bool, left map[string][]netip.Addr, err error) {
	links, err := k.taskLinks()
	if err != nil {
		return nil, nil, err
	}
	list, err := routesOf(k)
	if err != nil {
		return nil, nil, err
	}
	ours := make(set.Set[int])
	for _, l := range links {
		ours.Add(l.Attrs().Index)
	}
	routes := make(map[int]set.Set[netip.Prefix]) // by link
	for _, r := range list {
		if r.protocol == reserved.RouteProtocol && r.Table == unix.RT_TABLE_MAIN && ours.Has(r.link) && (r.Dst.Addr().Is4() || k.ipv6) {
			if routes[r.link] == nil {
				routes[r.link] = make(set.Set[netip.Prefix])
			}
			routes[r.link].Add(r.Dst)
		}
	}
	attached, left = make(map[string]bool), make(map[string][]netip.Addr)
	for _, t := range tasks {
		link := links[reserved.TaskLink(t.ID)]
		if link == nil {
			continue
		}
		attached[t.ID] = isIntact(link) && sysctl.Match(taskSettings(reserved.TaskLink(t.ID), k.ipv6))
		leads := routes[link.Attrs().Index]
		for _, a := range desired.TaskAddrs(t) {
			if to := cidr.Host(a.Unmap()); to.Addr().Is4() || k.ipv6 {
				attached[t.ID] = attached[t.ID] && leads.Has(to)
				delete(leads, to)
			}
		}
		for to := range leads {
			attached[t.ID], left[t.ID] = false, append(left[t.ID], to.Addr())
		}
	}
	return attached, left, nil
}
