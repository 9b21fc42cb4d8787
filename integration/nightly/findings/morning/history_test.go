package morning

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
)

// output returns what a script that must succeed prints.
func (n *night) output(t *testing.T, script string) string {
	t.Helper()
	r := n.shell.Run(script)
	if r.Exit != 0 {
		t.Fatalf("%s: exit status %d\n%s%s", script, r.Exit, r.Stdout, r.Stderr)
	}
	return r.Stdout
}

// entry is a line of "muster timeline".
type entry struct {
	Time                              time.Time
	Kind, Name, By, Code, Description string
}

type timeline []entry

func (n *night) timeline(t *testing.T, subject string) (entries timeline) {
	t.Helper()
	for line := range strings.Lines(n.output(t, "muster timeline --format json "+subject)) {
		var e entry
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatal(err)
		}
		entries = append(entries, e)
	}
	if !slices.IsSortedFunc(entries, func(a, b entry) int { return a.Time.Compare(b.Time) }) {
		t.Errorf("the timeline is out of order: %v", entries)
	}
	return entries
}

// matching takes a kind and further words that an entry must have.
func matching(pattern string) func(entry) bool {
	words := strings.Fields(pattern)
	return func(e entry) bool {
		return e.Kind == words[0] && containsAll(fmt.Sprintln(e.Name, e.By, e.Code, e.Description), words[1:])
	}
}

func containsAll(text string, words []string) bool {
	return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) })
}

// find returns the first entry that matches a pattern, which must lie in a period.
func (entries timeline) find(t *testing.T, pattern string, p period) entry {
	t.Helper()
	i := slices.IndexFunc(entries, matching(pattern))
	if i < 0 {
		t.Fatalf("no entry has %q: %v", pattern, entries)
	}
	e := entries[i]
	if e.Time.Before(p.from.Truncate(time.Second)) || e.Time.After(p.to) {
		t.Errorf("%v is not between %v and %v", e, p.from, p.to)
	}
	return e
}

// sample is a minute of a stats command.
type sample struct {
	from, to time.Time
	gap      bool
	values   string
}

type series []sample

// samples runs a stats command, and returns the lines of one kind, with the fields of a template as values.
func (n *night) samples(t *testing.T, command, kind, fields string) (all series) {
	t.Helper()
	format := "{{.Kind}}|{{.From}}|{{.To}}|{{.Gap}}|" + fields
	for line := range strings.Lines(n.output(t, fmt.Sprintf("muster %s --since 2h --step 1m --format '%s'", command, format))) {
		columns := strings.Split(strings.TrimSpace(line), "|")
		if columns[0] != kind {
			continue
		}
		all = append(all, sample{
			from:   story.Try(time.Parse(time.RFC3339, columns[1])).Must(t),
			to:     story.Try(time.Parse(time.RFC3339, columns[2])).Must(t),
			gap:    columns[3] == "true",
			values: columns[4],
		})
	}
	return all
}

// at returns the sample of a time, which must have one.
func (all series) at(t *testing.T, when time.Time) sample {
	t.Helper()
	i := slices.IndexFunc(all, func(s sample) bool { return !when.Before(s.from) && when.Before(s.to) })
	if i < 0 {
		t.Fatalf("no line covers %v: %v", when, all)
	}
	return all[i]
}
