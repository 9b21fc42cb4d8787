package progress

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/client/converge"
	"github.com/muster/muster/convert/human"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
)

// maxLines is how many slots are shown individually. For a larger service, only slots that are not
// running yet are shown, up to this number.
const maxLines = 20

// view turns reports into lines.
type view struct {
	service string
	// node returns the name for a node ID.
	node func(id string) string
}

// headline returns the summary line.
func (v view) headline(r converge.Report) string {
	s := v.service + ": " + count(r)
	if !r.BakeEndsAt.IsZero() {
		return s + ", baking until " + r.BakeEndsAt.UTC().Format(time.DateTime+" MST")
	}
	if phase := rollout.Name(r.Phase); phase != "" {
		s += ", " + phase
	}
	return s
}

// count summarizes the serving tasks. During a rollout, "running" includes the tasks that are not updated yet.
func count(r converge.Report) string {
	if r.Job {
		return fmt.Sprintf("%d of %d complete, %d running", r.Completed, r.Desired, r.Running)
	}
	switch isRollback := rollout.IsRollback(r.Phase); {
	case r.Before > 0 && isRollback:
		return fmt.Sprintf("%d of %d on the earlier version, %d running", r.Running, r.Desired, r.Running+r.Before)
	case r.Before > 0, rollout.IsUnderWay(r.Phase) && !isRollback:
		return fmt.Sprintf("%d of %d updated, %d running", r.Running, r.Desired, r.Running+r.Before)
	}
	return fmt.Sprintf("%d of %d running", r.Running, r.Desired)
}

// slot is the line of one slot.
func (v view) slot(s converge.Slot) string {
	name := v.service + "." + s.Name
	if s.Canary {
		name += " (canary)"
	}
	state := lifecycle.Name(s.State)
	if s.State == lifecycle.Ready {
		state = "created" // the container has not started, which "ready" would suggest
	}
	line := fmt.Sprintf("  %s  %-9s", name, state)
	if s.NodeID != "" {
		line += "  on " + v.node(s.NodeID)
	}
	if s.Reason != "" {
		line += "  " + s.Reason
	}
	return command.Printable(strings.TrimRight(strings.Join(strings.Split(line, "\n"), " "), " "))
}

// lines returns the headline and the slot lines. If the number of slots exceeds limit, it shows only
// unfinished slots, up to that limit.
func (v view) lines(r converge.Report, limit int) []string {
	out := []string{v.headline(r)}
	hidden := 0
	for _, s := range r.Slots {
		switch {
		case len(r.Slots) > limit && s.Done:
		case len(out) > limit:
			hidden++
		default:
			out = append(out, v.slot(s))
		}
	}
	if hidden > 0 {
		out = append(out, fmt.Sprintf("  and %d more", hidden))
	}
	return out
}

// drawer displays reports as they arrive.
type drawer interface {
	draw(converge.Report)
	// note prints lines that later reports do not replace.
	note(text string)
}

// quietDrawer discards reports. It implements --quiet.
type quietDrawer struct{}

func (quietDrawer) draw(converge.Report) {}

func (quietDrawer) note(string) {}

// screen redraws in place.
type screen struct {
	view
	w    io.Writer
	size func() (columns, rows int) // 0 when unknown
	last []string
}

// usableRows returns how many lines can be redrawn on a screen. Lines that have scrolled off the top
// cannot be redrawn, and the cursor occupies the last row.
func usableRows(rows int) int {
	if rows <= 0 {
		rows = maxLines + 3
	}
	return max(rows-1, 1)
}

// fit returns the lines of a report that fit on a screen.
func (s *screen) fit(r converge.Report, columns, rows int) []string {
	maxRows := usableRows(rows)
	lines := s.lines(r, max(0, min(maxLines, maxRows-2))) // leave room for the headline and the "more" line
	lines = lines[:min(len(lines), maxRows)]
	for i, line := range lines {
		// Truncate the line: if it wrapped, the next redraw would move the cursor up too few rows.
		lines[i] = human.Ellipsis(line, columns)
	}
	return lines
}

func (s *screen) draw(r converge.Report) {
	columns, rows := s.size()
	s.redraw(s.fit(r, columns, rows))
}

// redraw replaces the previously drawn lines.
func (s *screen) redraw(lines []string) {
	var b strings.Builder
	if n := len(s.last); n > 0 {
		fmt.Fprintf(&b, "\x1b[%dA", n)
	}
	for _, line := range lines {
		fmt.Fprintf(&b, "\x1b[2K%s\n", line)
	}
	b.WriteString("\x1b[J") // erase the remainder of a longer view
	s.last = lines
	fmt.Fprint(s.w, b.String())
}

func (s *screen) note(text string) {
	lines := s.last
	s.redraw(nil)
	fmt.Fprint(s.w, text)
	s.redraw(lines)
}

// withoutCauses removes the causes of failures from the slots of a rollout that ends at its first failure. The outcome
// reports that cause, together with the task's logs.
func withoutCauses(r converge.Report, svc *clusterpb.Service) converge.Report {
	cfg := rollout.Config(svc)
	tolerates := cfg.GetMaxFailureRatio() > 0 || cfg.GetFailureAction() == clusterpb.UpdateConfig_FAILURE_ACTION_CONTINUE ||
		cfg.GetFailureAction() == clusterpb.UpdateConfig_FAILURE_ACTION_WAIT
	if tolerates || r.Earlier || rollout.IsOver(r.Phase) {
		return r
	}
	r.Slots = slices.Clone(r.Slots)
	for i, s := range r.Slots {
		r.Slots[i].Reason = s.Activity
	}
	return r
}
