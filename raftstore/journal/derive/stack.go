package derive

import (
	"cmp"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/stack"
)

// stackEvents adds events for a stack's new revisions and its removal. Its members have their own
// events.
func stackEvents(d *diff, old, now *clusterpb.Stack) {
	name := cmp.Or(now, old).GetId()
	s := subject{kind: event.Stack, id: name, name: name, labels: map[string]string{stack.Label: name}}
	if (now == nil || now.GetRemoving()) && !old.GetRemoving() {
		d.add(s, event.Remove, "", nil)
	}
	switch r := stack.Present(now); {
	case now == nil:
		d.add(s, event.Destroy, "", nil)
	case r.GetNumber() <= stack.Present(old).GetNumber():
	case r.GetNumber() == 1:
		d.add(s, event.Create, "", nil)
	case r.GetRollbackTo() != 0:
		d.add(s, "rollback", "", attributes{"revision": number(r.GetNumber()), "to": number(r.GetRollbackTo())})
	default:
		d.add(s, event.Update, "", attributes{"revision": number(r.GetNumber())})
	}
}
