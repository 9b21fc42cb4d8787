package progress

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
)

// slowGuard is how long a guard may hold a rollout without a line. Its reason names the override, which the user may need
// before a short timeout ends the wait.
const slowGuard = 5 * time.Second

// stepDrawer is the drawer for one of several services, for logs and pipes. The service's outcome has a line of its own, so a
// prompt and healthy rollout prints nothing. It shows each problem once, and each kind of wait that has lasted slowStep.
type stepDrawer struct {
	view
	w     io.Writer
	slots map[string]slotStep
	// shown has the problems, waits and headlines that have had a line.
	shown map[string]bool
	// lastLine is when the wait began, or a line was printed.
	lastLine time.Time
}

func newStepDrawer(v view, w io.Writer) *stepDrawer {
	return &stepDrawer{view: v, w: w, slots: make(map[string]slotStep), shown: make(map[string]bool), lastLine: time.Now()}
}

func (d *stepDrawer) note(text string) { fmt.Fprint(d.w, text) }

func (d *stepDrawer) draw(r converge.Report) {
	for _, s := range r.Slots {
		d.drawSlot(s)
	}
	// A bake time and a rollback are steps of their own.
	isStep := !r.BakeEndsAt.IsZero() || rollout.IsRollback(r.Phase) && rollout.IsUnderWay(r.Phase)
	switch head := d.headline(r); {
	case r.Verdict != converge.Waiting:
	case isStep && !d.shown[fmt.Sprint(r.Phase, r.BakeEndsAt.Unix())]:
		d.shown[fmt.Sprint(r.Phase, r.BakeEndsAt.Unix())] = true
		d.printOnce(head, head)
	case time.Since(d.lastLine) >= slowStep:
		d.printOnce(head, head)
	}
}

func (d *stepDrawer) drawSlot(s converge.Slot) {
	key, id := fmt.Sprint(s.Name, s.Canary), fmt.Sprint(s.TaskID, waitOf(s))
	if d.slots[key].id != id {
		d.slots[key] = slotStep{id: id, since: time.Now()}
	}
	isWaiting := !isFinished(s) && s.Reason != converge.WaitsForTurn
	limit := slowStep
	if isHeldByGuard := s.Done && s.Reason != ""; isHeldByGuard {
		limit = slowGuard
	}
	switch problem := problemOf(s); {
	case problem != "":
		d.printOnce(problem, d.slot(s))
	case isWaiting && time.Since(d.slots[key].since) >= limit:
		d.printOnce(waitOf(s), d.slot(s))
	}
}

func (d *stepDrawer) printOnce(key, line string) {
	if !d.shown[key] {
		d.shown[key] = true
		d.lastLine = time.Now()
		fmt.Fprintln(d.w, strings.TrimSpace(line))
	}
}

// problemOf identifies why a slot has failed or cannot start. It returns "" for a healthy slot.
func problemOf(s converge.Slot) string {
	switch {
	case s.Unplaced:
		return s.Reason
	case lifecycle.IsFailure(s.State):
		return cmp.Or(causeOf(s), "failed")
	case s.Restarts > 0 && !s.Done && s.Activity == restartsInPlace:
		return cmp.Or(causeOf(s), restartsInPlace)
	case s.State == lifecycle.Complete:
		return ""
	}
	return causeOf(s)
}

// restartsInPlace is the activity of a slot whose container has exited.
const restartsInPlace = "restarting in place"

// causeOf returns the error in a slot's reason, which is the same for a failed task and for its successor.
func causeOf(s converge.Slot) string {
	cause := strings.TrimLeft(strings.TrimPrefix(s.Reason, s.Activity), ":, ")
	return strings.TrimPrefix(cause, "previous task failed: ")
}
