package derive

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
)

// standbyEvents adds an event when the rounds of a node's standby start to succeed or to fail. An event for each round
// would flood the journal.
func standbyEvents(d *diff, old, now *clusterpb.Node) {
	for _, reported := range now.GetVolumes() {
		is := reported.GetTransfer()
		if is.GetStandby() == nil {
			continue
		}
		v, _ := d.after.Volume(reported.GetSpec().GetName())
		if v.GetStandby().GetTarget() != now.GetId() || is != volume.StandbyReport(v, now) {
			continue
		}
		was, on := volume.StandbyReport(v, old), attributes{"on": d.nodeName(now.GetId())}
		switch before, after := was.GetStandby().GetCaptureId(), is.GetStandby().GetCaptureId(); {
		case is.GetErr() != "" && was.GetErr() == "":
			d.add(volumeSubject(v.GetSpec()), "standby: failed", is.GetErr(), on)
		case after != "" && after != before && (before == "" || was.GetErr() != ""):
			d.add(volumeSubject(v.GetSpec()), "standby: ready", "", on)
		}
	}
}
