package derive

import (
	"cmp"
	"maps"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

func volumeSubject(v *clusterpb.VolumeSpec) subject {
	return subject{kind: event.Volume, id: v.GetName(), name: v.GetName(), labels: v.GetLabels()}
}

// volumeEvents tells what users did to a volume. One that a service made has no object
// until somebody changes, moves or removes it.
func volumeEvents(d *diff, old, now *clusterpb.Volume) {
	s := volumeSubject(cmp.Or(now, old).GetSpec())
	switch move := now.GetMove(); {
	case now == nil || now.GetRemoved():
		if !old.GetRemoved() {
			d.add(s, event.Destroy, "", nil)
		}
	case move.GetId() != old.GetMove().GetId() || move.GetPhase() != old.GetMove().GetPhase():
		d.add(s, "move: "+word(move.GetPhase()), move.GetErr(), attributes{"from": d.nodeName(move.GetSource()), "to": d.nodeName(move.GetTarget())})
	case old == nil && len(state.VolumeHolders(d.before, s.id)) == 0:
		d.add(s, event.Create, "", nil)
	default:
		a := attributes{}
		a.compare("availability", word(volume.Availability(old)), word(volume.Availability(now)))
		if !maps.Equal(old.GetSpec().GetLabels(), s.labels) {
			a.changed([]string{"labels"})
		}
		d.update(s, "", a)
	}
}
