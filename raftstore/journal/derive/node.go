package derive

import (
	"cmp"
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/role"
)

func nodeSubject(n *clusterpb.Node) subject {
	return subject{kind: event.Node, id: n.GetId(), name: n.GetDescription().GetHostname(), labels: n.GetSpec().GetLabels()}
}

func nodeEvents(d *diff, old, now *clusterpb.Node) {
	s := nodeSubject(cmp.Or(now, old))
	switch {
	case now == nil:
		d.add(s, event.Remove, "", nil)
		return
	case old == nil:
		d.add(s, event.Create, "", attributes{"role": enumName(now.GetRole())})
	default:
		d.update(s, nodeChangeReason(old, now), nodeChanges(old, now))
		daemonEvents(d, s, old, now)
	}
	inventoryEvents(d, old, now)
}

// daemonEvents reports a new daemon process. A daemon that has announced its stop, or was down, has changed the node's
// state instead.
func daemonEvents(d *diff, s subject, old, now *clusterpb.Node) {
	switch was, is := old.GetStatus().GetInstance(), now.GetStatus().GetInstance(); {
	case lifecycle.HasRebooted(old, now):
		d.add(s, event.Reboot, "", nil)
	case was != "" && is != "" && was != is:
		d.add(s, event.Restart, "", nil)
	}
}

func nodeChanges(old, now *clusterpb.Node) attributes {
	availability := func(n *clusterpb.Node) string { return cmp.Or(enumName(n.GetSpec().GetAvailability()), "active") }
	a := attributes{}
	a.compare("state", enumName(old.GetStatus().GetState()), enumName(now.GetStatus().GetState()))
	a.compare("availability", availability(old), availability(now))
	a.compare("role", enumName(old.GetRole()), enumName(now.GetRole()))
	a.compare("desiredrole", enumName(role.Desired(old)), enumName(role.Desired(now)))
	a.compare("manager.addr", old.GetRaftAddr(), now.GetRaftAddr())
	changed := fields(old.GetSpec(), now.GetSpec())
	if old.GetDescription() != nil { // do not report the first description as a change
		for _, path := range fields(old.GetDescription(), now.GetDescription()) {
			// The spare space is bookkeeping that changes while a disk fills, and a reboot has its own event.
			if path != "spare_image_bytes" && path != "boot_id" {
				changed = append(changed, "description."+path)
			}
		}
	}
	a.changed(changed)
	return a
}

// nodeChangeReason returns the status message if the node's state changed. Otherwise it returns the node's new
// conditions and warnings.
func nodeChangeReason(old, now *clusterpb.Node) string {
	if old.GetStatus().GetState() != now.GetStatus().GetState() {
		return now.GetStatus().GetMessage()
	}
	conditions := func(n *clusterpb.Node) []string {
		return slices.Concat(n.GetDescription().GetTroubles(), n.GetDescription().GetWarnings())
	}
	return strings.Join(missing(conditions(now), conditions(old), func(s string) string { return s }), "; ")
}
