package suspicion

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"
)

// series counts the equal failures of one target.
type series struct {
	rule        rule
	target      target
	failure     string
	count       int
	first, last time.Time
}

// timeline lists series in the order of their first failure.
type timeline []series

// add counts a failure. Callers add requests in the order of their start.
func (l *timeline) add(r rule, s sample, failure string) {
	i := slices.IndexFunc(*l, func(o series) bool { return o.rule == r && o.target == s.target && o.failure == failure })
	if i < 0 {
		i = len(*l)
		*l = append(*l, series{rule: r, target: s.target, failure: failure, first: s.start})
	}
	(*l)[i].count++
	(*l)[i].last = s.start
}

// format returns a table with the offsets of each series from the fault and from a later event.
func (l timeline) format(fault time.Time, event string, at time.Time) string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "RULE\tTARGET\tFAILURE\tCOUNT\tFROM THE FAULT\tFROM THE %s\n", strings.ToUpper(event))
	byRuleAndTarget := func(a, b series) int {
		return cmp.Or(cmp.Compare(a.rule, b.rule), cmp.Compare(a.target.String(), b.target.String()))
	}
	for _, s := range slices.SortedStableFunc(slices.Values(l), byRuleAndTarget) {
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%s\t%s\n", s.rule, s.target, s.failure, s.count, s.offsets(fault), s.offsets(at))
	}
	_ = w.Flush() // a strings.Builder does not fail
	return text.String()
}

func (s series) offsets(from time.Time) string {
	return fmt.Sprintf("%+.1fs to %+.1fs", s.first.Sub(from).Seconds(), s.last.Sub(from).Seconds())
}

// total merges the series of one rule.
func (l timeline) total(r rule) (sum series) {
	for _, s := range l {
		if s.rule != r {
			continue
		}
		if sum.count == 0 {
			sum.first = s.first
		}
		if s.last.After(sum.last) {
			sum.last = s.last
		}
		sum.count += s.count
	}
	return sum
}

// report logs one line with the row's counts, and fails the test with a timeline if a request broke a rule.
func (r *record) report(t *testing.T) {
	t.Helper()
	broken, tolerated := r.verdicts()
	offset := func(at time.Time) string { return fmt.Sprintf("%+.1fs", at.Sub(r.started).Seconds()) }
	parts := []string{fmt.Sprint(len(r.samples), " requests"), "repaired at " + offset(r.repaired)}
	if !r.settled.IsZero() {
		parts = append(parts, "settled at "+offset(r.settled))
	}
	if at := newJudge(r).successorServed; !at.IsZero() {
		parts = append(parts, "successor served at "+offset(at))
	}
	for _, excuse := range excuses {
		if sum := tolerated.total(excuse); sum.count > 0 {
			parts = append(parts, fmt.Sprintf("%s: %d (%s)", excuse, sum.count, sum.offsets(r.started)))
		}
	}
	t.Log(strings.Join(parts, "; "))
	if len(broken) > 0 {
		t.Errorf("requests broke the rules; the victim is %s:\n%s", r.victim, broken.format(r.started, "repair", r.repaired))
	}
}
