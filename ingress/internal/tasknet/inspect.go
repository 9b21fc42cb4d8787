package tasknet

import (
	"net/netip"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/set"
	"github.com/muster/muster/internal/host/sysctl"
)

// Inspect reports which tasks have an intact veth, with routes to exactly their addresses. The extra result lists any
// other addresses that are still routed to a task. They belong to networks that the task has left.
func Inspect(k *kernel.Handle, tasks []desired.Task) (attached map[string]bool, extra map[string][]netip.Addr, err error) {
	links, err := k.TaskLinks()
	if err != nil {
		return nil, nil, err
	}
	list, err := kernel.ListRoutes(k)
	if err != nil {
		return nil, nil, err
	}
	indexes := make(set.Set[int])
	for _, l := range links {
		indexes.Add(l.Attrs().Index)
	}
	routes := make(map[int]set.Set[netip.Prefix]) // by link
	for _, r := range list {
		if r.Protocol == reserved.RouteProtocol && r.Table == unix.RT_TABLE_MAIN && indexes.Has(r.Link) && (r.Dst.Addr().Is4() || k.IPv6) {
			if routes[r.Link] == nil {
				routes[r.Link] = make(set.Set[netip.Prefix])
			}
			routes[r.Link].Add(r.Dst)
		}
	}
	attached, extra = make(map[string]bool), make(map[string][]netip.Addr)
	for _, t := range tasks {
		link := links[reserved.TaskLink(t.ID)]
		if link == nil {
			continue
		}
		attached[t.ID] = isIntact(link)
		routed := routes[link.Attrs().Index]
		for _, a := range desired.TaskAddrs(t) {
			if to := cidr.Host(a.Unmap()); to.Addr().Is4() || k.IPv6 {
				attached[t.ID] = attached[t.ID] && routed.Has(to)
				delete(routed, to)
			}
		}
		for to := range routed {
			attached[t.ID], extra[t.ID] = false, append(extra[t.ID], to.Addr())
		}
	}
	return attached, extra, nil
}

// WrongSysctls checks the host end of a task's veth, and returns the desired sysctls that are not in effect there. A
// loose reverse-path filter always counts as correct, because udev applies systemd's default of 2 to every new device.
func WrongSysctls(k *kernel.Handle, taskID string) []sysctl.Setting {
	return slices.DeleteFunc(hostEndSysctls(reserved.TaskLink(taskID), k.IPv6), func(s sysctl.Setting) bool {
		v, err := sysctl.Read(s.Path)
		return err == nil && (v == s.Value || v == "2" && path.Base(s.Path) == "rp_filter")
	})
}
