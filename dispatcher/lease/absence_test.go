package lease

import (
	"testing"
	"time"
)

func TestAbsence(t *testing.T) {
	start := time.Unix(1_000_000, 0)
	minute := start.Add(time.Minute)
	for name, tt := range map[string]struct {
		then      func(*Table)
		since     time.Time
		announced bool
	}{
		"suspected":     {func(l *Table) { l.Suspect("n", start.Add(time.Second)) }, start, false},
		"announced":     {func(l *Table) { l.Goodbye("n", start) }, start, true},
		"back":          {func(l *Table) { l.Goodbye("n", start); l.Connect("n", minute) }, minute, false},
		"after a stall": {func(l *Table) { l.Tick(minute); l.Postpone(minute.Add(10 * time.Second)) }, minute, false},
	} {
		l := &Table{period: time.Second, nodes: map[string]*lease{}}
		l.SetLeader("self", start)
		l.Connect("n", start)
		l.Disconnect("n")
		tt.then(l)
		if since, announced := l.Absence("n"); !since.Equal(tt.since) || announced != tt.announced {
			t.Errorf("%s: absent since %v, announced %t", name, since, announced)
		}
	}
}
