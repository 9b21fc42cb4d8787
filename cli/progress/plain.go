package progress

import (
	"fmt"
	"io"
	"time"

	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
)

// slowStep is how long a slot of a rollout may stay in a routine step without a line.
const slowStep = time.Minute

// plainDrawer writes a line whenever its content changes, for logs and pipes. In a rollout, all slots pass through the
// same steps, so it omits the steps that explain nothing and shows each kind of wait once.
type plainDrawer struct {
	view
	w        io.Writer
	headLine string
	// stage is the part of the last headline that does not depend on the counts.
	stage string
	// isRollout is set once a rollout has been seen.
	isRollout bool
	slots     map[string]slotStep
	// explained has the waits that a line has shown.
	explained map[string]bool
	// causes has the errors that a line has shown.
	causes map[string]bool
}

// slotStep is the status of a slot, without the details that change too often for a log.
type slotStep struct {
	id      string
	since   time.Time
	printed bool
}

func newPlainDrawer(v view, w io.Writer) *plainDrawer {
	return &plainDrawer{view: v, w: w, slots: make(map[string]slotStep), explained: make(map[string]bool), causes: make(map[string]bool)}
}

func (p *plainDrawer) note(text string) { fmt.Fprint(p.w, text) }

func (p *plainDrawer) draw(r converge.Report) {
	p.isRollout = p.isRollout || rollout.IsUnderWay(r.Phase)
	p.drawHeadline(r)
	for _, s := range r.Slots {
		// A task that has not reached the scheduler is not worth a line.
		if s.State != lifecycle.New && (len(r.Slots) <= maxLines || isNotable(s, r)) {
			p.drawSlot(s)
		}
	}
}

// drawHeadline prints a changed headline. If the slots' lines show the progress of a rollout, it prints one per stage.
func (p *plainDrawer) drawHeadline(r converge.Report) {
	head, stage := p.headline(r), fmt.Sprint(r.Phase, r.BakeEndsAt.Unix(), r.Verdict)
	isImplied := p.isRollout && stage == p.stage && len(r.Slots) <= maxLines
	if head != p.headLine && !isImplied {
		p.headLine = head
		fmt.Fprintln(p.w, head)
	}
	p.stage = stage
}

func (p *plainDrawer) drawSlot(s converge.Slot) {
	key := fmt.Sprint(s.Name, s.Canary)
	id := fmt.Sprint(s.TaskID, s.Done, s.Restarts, waitOf(s))
	current := p.slots[key]
	if current.id != id {
		current = slotStep{id: id, since: time.Now()}
	}
	isSlow := time.Since(current.since) >= slowStep && s.Reason != converge.WaitsForTurn && !isFinished(s)
	if !current.printed && (!p.isRollout || isSlow || p.isNews(s)) {
		current.printed = true
		p.explained[waitOf(s)] = true
		fmt.Fprintln(p.w, p.slot(p.withoutKnownCause(s)))
	}
	p.slots[key] = current
}

// withoutKnownCause removes the error of a slot's previous task, if a line has shown it.
func (p *plainDrawer) withoutKnownCause(s converge.Slot) converge.Slot {
	cause := causeOf(s)
	if p.causes[cause] && !lifecycle.Ended(s.State) {
		s.Reason = s.Activity
	}
	p.causes[cause] = true
	return s
}

// isNews reports whether a slot of a rollout has finished, has a problem, or waits for a reason that no line has shown.
func (p *plainDrawer) isNews(s converge.Slot) bool {
	if s.Reason == converge.WaitsForTurn {
		return false
	}
	hasProblem := lifecycle.Ended(s.State) || s.Restarts > 0 || s.Unplaced || s.Reason != s.Activity
	return hasProblem || (s.Done || s.Reason != "") && !p.explained[waitOf(s)]
}

// isFinished reports whether a slot is done, and no guard holds the rollout there.
func isFinished(s converge.Slot) bool { return s.Done && s.Reason == "" }

// waitOf identifies what a slot waits for. It omits the percentages of a pull and the countdown to a restart.
func waitOf(s converge.Slot) string {
	switch {
	case isFinished(s):
		return fmt.Sprint(s.Name, s.TaskID, s.State)
	case s.State > lifecycle.Pending && s.State < lifecycle.Starting:
		return fmt.Sprint(s.State, s.Draining)
	}
	return fmt.Sprint(s.State, s.Reason)
}

// isNotable reports whether a slot gets a line even in a large service: it has failed, or it may delay the command.
func isNotable(s converge.Slot, r converge.Report) bool {
	delaysRollout := rollout.TakesSlots(r.Phase) && s.State == lifecycle.Starting && s.Activity != ""
	return lifecycle.Ended(s.State) || s.State == lifecycle.Pending || s.Restarts > 0 || delaysRollout
}
