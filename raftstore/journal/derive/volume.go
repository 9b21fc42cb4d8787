package derive

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/volume/movekind"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

func volumeSubject(v *clusterpb.VolumeSpec) subject {
	return subject{kind: event.Volume, id: v.GetName(), name: v.GetName(), labels: v.GetLabels()}
}

// volumeEvents adds events for changes to the record of a volume. A volume created by a service has no record until a
// user updates, moves or removes the volume, or a copy of it goes missing.
func volumeEvents(d *diff, old, now *clusterpb.Volume) {
	s := volumeSubject(cmp.Or(now, old).GetSpec())
	switch move := now.GetMove(); {
	case now == nil || now.GetRemoved():
		if !old.GetRemoved() {
			d.add(s, event.Destroy, "", nil)
		}
	case move.GetId() != old.GetMove().GetId() || move.GetPhase() != old.GetMove().GetPhase():
		moveEvents(d, s, old, now)
	case now.GetRestore().GetPhase() != old.GetRestore().GetPhase():
		restoreEvents(d, s, old, now)
	case !slices.EqualFunc(old.GetCopies(), now.GetCopies(), func(a, b *clusterpb.VolumeCopy) bool { return proto.Equal(a, b) }):
		copyEvents(d, s, old, now)
	case !proto.Equal(old.GetStandby(), now.GetStandby()): // see standbyEvents
	case old.GetLeaseExtension() != now.GetLeaseExtension(): // the node's event reports the stop
	case !slices.Equal(old.GetAwaitedNodes(), now.GetAwaitedNodes()): // the recovery has its own event
	case old == nil && len(state.VolumeHolders(d.before, s.id)) == 0:
		d.add(s, event.Create, "", nil)
	default:
		a := attributes{}
		a.compare("availability", enumName(volume.Availability(old)), enumName(volume.Availability(now)))
		if !maps.Equal(old.GetSpec().GetLabels(), s.labels) {
			a.changed([]string{"labels"})
		}
		d.update(s, "", a)
	}
}

// restoreEvents adds the events of a restore that has entered another phase.
func restoreEvents(d *diff, s subject, old, now *clusterpb.Volume) {
	r, a := now.GetRestore(), attributes{}
	if old == nil && r.GetCreates() {
		d.add(s, event.Create, "", nil)
	}
	if r.GetBackupId() != "" {
		a["backup"], a["on"] = r.GetBackupId(), d.nodeName(r.GetNodeId())
	}
	d.add(s, "restore: "+enumName(r.GetPhase()), r.GetErr(), a)
	copyEvents(d, s, old, now)
}

// moveEvents adds the events for a new phase of a move or a failover.
func moveEvents(d *diff, s subject, old, now *clusterpb.Volume) {
	move := now.GetMove()
	nodes := attributes{"from": d.nodeName(move.GetSource()), "to": d.nodeName(move.GetTarget())}
	if !movekind.RulesOf(move).Failover {
		d.add(s, "move: "+enumName(move.GetPhase()), move.GetErr(), nodes)
		return
	}
	d.add(s, "failover: "+enumName(move.GetPhase()), move.GetErr(), nodes)
	copyEvents(d, s, old, now)
}

// copyEvents adds events for volume copies that went missing, reappeared or were superseded.
func copyEvents(d *diff, s subject, old, now *clusterpb.Volume) {
	key := func(c *clusterpb.VolumeCopy) string { return fmt.Sprint(c.GetNodeId(), c.GetCreatedAt().AsTime()) }
	current := func(c *clusterpb.VolumeCopy) bool { return !c.GetSuperseded() }
	superseded := func(v *clusterpb.Volume) []*clusterpb.VolumeCopy {
		return slices.DeleteFunc(slices.Clone(v.GetCopies()), current)
	}
	add := func(action string, copies []*clusterpb.VolumeCopy) {
		for _, c := range copies {
			d.add(s, "copy: "+action, "", attributes{"on": c.GetHostname()})
		}
	}
	add("missing", missing(volume.Missing(now), old.GetCopies(), key))
	add("found", missing(volume.Missing(old), now.GetCopies(), key))
	add("superseded", missing(superseded(now), superseded(old), key))
}
