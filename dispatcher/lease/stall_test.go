package lease

import (
	"slices"
	"testing"
	"time"
)

// TestLeaderStallDelaysLeaseExpiry simulates a node that stops responding at second 0. Each case
// describes the leader's process from then on, and when the node's lease expires.
func TestLeaderStallDelaysLeaseExpiry(t *testing.T) {
	const never = 100
	tests := map[string]struct {
		suspended  [2]float64 // start and end of a leader suspension, in seconds
		selfSilent float64    // no heartbeat from the leader's own worker before this second
		othersToo  bool       // the other workers are also silent until then
		suspected  float64    // gossip suspects the node at this second, unless it is 0
		want       float64
	}{
		"no stall":                            {want: 3},
		"no stall, and gossip suspects it":    {suspected: 0.5, want: 1.5},
		"short stall extends the lease":       {suspended: [2]float64{1, 1.5}, want: 3.25},
		"suspended until just before expiry":  {suspended: [2]float64{0.25, 2.75}, want: 8.75},
		"gossip is ignored after a stall":     {suspended: [2]float64{0.25, 2.75}, suspected: 3, want: 8.75},
		"suspended for longer than an outage": {suspended: [2]float64{0.25, 20}, want: 50},
		"all connections stall for a minute":  {selfSilent: 60, othersToo: true, want: 90},
		"only the leader's worker is silent":  {selfSilent: never, want: 60},
		"no heartbeats from any worker":       {selfSilent: never, othersToo: true, want: never},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			start := time.Unix(1_000_000, 0)
			l := &Table{period: time.Second, nodes: map[string]*lease{}}
			l.SetLeader("self", start)
			for _, id := range []string{"self", "other", "n"} {
				l.Connect(id, start)
			}
			l.Disconnect("n")
			second := 0.0
			for ; second < never; second += TickPeriod.Seconds() {
				if second > tt.suspended[0] && second < tt.suspended[1] {
					continue
				}
				now := start.Add(time.Duration(second * float64(time.Second)))
				if second > 0 && second == tt.suspected {
					l.Suspect("n", now)
				}
				l.Tick(now)
				l.Postpone(now)
				if ids, _ := l.Expired(now); slices.Contains(ids, "n") {
					break
				}
				if second >= tt.selfSilent {
					l.Heard("self", now)
				}
				if second >= tt.selfSilent || !tt.othersToo {
					l.Heard("other", now)
				}
			}
			if second != tt.want {
				t.Errorf("expired after %v s, want %v", second, tt.want)
			}
		})
	}
}

// TestLeaderThatLosesAllNodesWaits simulates a node n whose last heartbeat arrives at second 0. Each case describes a
// second worker, and when the lease of n expires.
func TestLeaderThatLosesAllNodesWaits(t *testing.T) {
	from := func(back float64) func(float64) bool { return func(second float64) bool { return second >= back } }
	silent := func(float64) bool { return false }
	for name, tt := range map[string]struct {
		sends     func(second float64) bool // nil if there is no second worker
		stopped   bool                      // the second worker has announced a stop
		suspected float64
		want      float64
	}{
		"the only worker":                    {want: 3},
		"the other is in contact":            {sends: from(0), want: 3},
		"the other was stopped":              {sends: silent, stopped: true, want: 3},
		"both are silent":                    {sends: silent, want: 15},
		"gossip suspects it":                 {sends: silent, suspected: 4, want: 15},
		"the other returns":                  {sends: from(5), want: 11.25},
		"the other returns at the last time": {sends: from(14), want: 20.25},
		"the other keeps missing heartbeats": {sends: func(second float64) bool { return int(second*4)%10 == 0 }, want: 22.5},
	} {
		t.Run(name, func(t *testing.T) {
			start := time.Unix(1_000_000, 0)
			l := &Table{period: time.Second, nodes: map[string]*lease{}}
			l.SetLeader("self", start)
			l.Connect("self", start)
			l.Connect("n", start)
			l.Disconnect("n")
			if tt.sends != nil {
				l.Connect("other", start)
			}
			if tt.stopped {
				l.Goodbye("other", start)
			}
			second := 0.0
			for ; second < 100; second += TickPeriod.Seconds() {
				now := start.Add(time.Duration(second * float64(time.Second)))
				l.Tick(now)
				if tt.suspected > 0 && second >= tt.suspected {
					l.Suspect("n", now)
				}
				l.Postpone(now)
				if ids, _ := l.Expired(now); slices.Contains(ids, "n") {
					break
				}
				l.Heard("self", now)
				if tt.sends != nil && tt.sends(second) {
					l.Heard("other", now)
				}
			}
			if second != tt.want {
				t.Errorf("expired after %v s, want %v", second, tt.want)
			}
			if since, _ := l.Absence("n"); !since.Equal(start) {
				t.Errorf("the silence counts from %s, which would delay a failover", since.Sub(start))
			}
		})
	}
}
