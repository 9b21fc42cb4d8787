package tunnel

import (
	"fmt"
	"slices"
	"testing"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/desired/desiredtest"
)

func somePaths(n int) []Path {
	w := &desired.Want{}
	for i := range n {
		w.Nodes = append(w.Nodes, desired.Node{ID: fmt.Sprint(i)})
	}
	return Paths(w, 4789)
}

// Each character is a round. Results are + and -. A path is used (.), avoided (a), or also reported (R).
func TestHysteresis(t *testing.T) {
	for _, tt := range []struct {
		name, results, want string
		legacy              bool
	}{
		{"packet loss", "+--+--+--", ".........", false},
		{"outage", "+----+++", "...RRRR.", false},
		{"flapping", "+---++-++-+++", "...RRRRRRRRR.", false},
		{"slow join", "-----+", "..aaa.", false},
		{"broken from the start", "------+++", "..aaaRRR.", false},
		{"older node", "-------", ".......", true},
	} {
		var tracker Tracker
		var got []byte
		paths := somePaths(1)
		paths[0].Node.Legacy = tt.legacy
		for _, result := range tt.results {
			probed, _ := tracker.Next(paths)
			tracker.Record(probed, []bool{result == '+'}, nil)
			s := tracker.Status()
			got = append(got, ".aR"[len(s.Down)+len(s.Outages)])
		}
		if string(got) != tt.want {
			t.Errorf("%s: %s gives %s, want %s", tt.name, tt.results, got, tt.want)
		}
	}
}

// A node without a session does not report a host that it cannot reach at all, and uses it again after one response.
func TestOwnLinkFailureIsNotReported(t *testing.T) {
	for _, tt := range []struct {
		name, results, sessions, want string
		isHostSilent                  bool
	}{
		{"link down", "+-----+", "yynnnny", "...aaa.", true},
		{"the other host stays away", "+------", "yynnnyy", "...aaRR", true},
		{"election during an outage", "+-----+", "yyyynny", "...RRRR", true},
		{"closed tunnel", "+-----+", "yynnnny", "...RRRR", false},
	} {
		var tracker Tracker
		var got []byte
		for i, result := range tt.results {
			tracker.Leaderless = tt.sessions[i] == 'n'
			probed, suspects := tracker.Next(somePaths(1))
			var examined []Outage
			for _, p := range suspects {
				examined = append(examined, Outage{p, tt.isHostSilent})
			}
			tracker.Record(probed, []bool{result == '+'}, examined)
			s := tracker.Status()
			got = append(got, ".aR"[len(s.Down)+len(s.Outages)])
		}
		if string(got) != tt.want {
			t.Errorf("%s: %s gives %s, want %s", tt.name, tt.results, got, tt.want)
		}
	}
}

func TestRoundsAreBoundedAndReachEveryPath(t *testing.T) {
	var tracker Tracker
	paths := somePaths(1000)
	for _, phase := range []struct {
		works       bool
		limit, down int
	}{{true, batch, 0}, {false, 3 * batch, 1000}, {true, 3 * batch, 0}} {
		for range 100 {
			probed, _ := tracker.Next(paths)
			if len(probed) > phase.limit {
				t.Fatalf("%d probes in one round, want at most %d", len(probed), phase.limit)
			}
			tracker.Record(probed, slices.Repeat([]bool{phase.works}, len(probed)), nil)
		}
		if s := tracker.Status(); len(s.Outages) != phase.down || len(s.Working) != len(paths)-phase.down {
			t.Errorf("%d outages and %d working paths, want %d outages", len(s.Outages), len(s.Working), phase.down)
		}
	}
}

func TestUnusedAddr(t *testing.T) {
	for subnet, want := range map[string]string{"10.88.0.0/16": "10.88.255.255", "10.0.0.128/30": "10.0.0.131", "10.1.2.3/32": "10.1.2.3"} {
		if got, ok := unusedAddr(&desired.Want{Networks: desiredtest.Networks(subnet, "fd88::/64")}); !ok || got.String() != want {
			t.Errorf("unusedAddr(%s) = %s, want %s", subnet, got, want)
		}
	}
	if got, ok := unusedAddr(&desired.Want{}); ok {
		t.Errorf("unusedAddr without a network = %s, want none", got)
	}
}
