package derive

import (
	"cmp"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/file"
)

func fileEvents(d *diff, old, now *clusterpb.File) {
	f := cmp.Or(now, old)
	s := subject{kind: file.Word(f.GetSpec().GetKind()), id: f.GetId(), name: f.GetSpec().GetName(), labels: f.GetSpec().GetLabels()}
	switch {
	case old == nil:
		d.add(s, event.Create, "", nil)
	case now == nil:
		d.add(s, event.Remove, "", nil)
	default:
		a := attributes{}
		a.compare("revision", number(file.Present(old).GetNumber()), number(file.Present(now).GetNumber()))
		a.changed(fields(old.GetSpec(), now.GetSpec()))
		d.update(s, "", a)
	}
}
