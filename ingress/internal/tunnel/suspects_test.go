package tunnel

import (
	"slices"
	"testing"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/wireguard"
)

// Each character is a round. A node responds on both overlays (+), on one (1) or on none (-). It then gets offers (o),
// is silent (S), or neither (.).
func TestSuspects(t *testing.T) {
	down, disconnected := desired.Node{Stale: true, Down: true}, desired.Node{Stale: true}
	for _, tt := range []struct {
		name                    string
		node                    desired.Node
		isLeaderless, isMissing bool
		results, want           string
	}{
		{name: "dead", node: down, results: "--+", want: "SSo"},
		{name: "packet loss", node: down, results: "+--+---+", want: "o..o..So"},
		{name: "one overlay is broken", node: down, results: "1111", want: "...."},
		{name: "daemon restart", node: disconnected, results: "---+", want: "..So"},
		{name: "missing, with a leader", isMissing: true, results: "---", want: "..."},
		{name: "missing, without a leader", isLeaderless: true, isMissing: true, results: "-+", want: "So"},
		{name: "no leader", isLeaderless: true, results: "---", want: "..."},
	} {
		tt.node.ID, tt.node.Key = "n", wireguard.Key{1}
		w := &desired.Want{Nodes: []desired.Node{tt.node}, Networks: []desired.Network{{Encrypted: true}}, Leaderless: tt.isLeaderless}
		var s Suspects
		var got []byte
		for _, result := range tt.results {
			probed := s.Next(w, Paths(w, 4789), map[string]bool{"n": tt.isMissing})
			s.Record(probed, []bool{result != '-', result == '+'})
			got = append(got, ".oS"[len(s.Responding())+2*len(s.Silent())])
		}
		if string(got) != tt.want {
			t.Errorf("%s: %s gives %s, want %s", tt.name, tt.results, got, tt.want)
		}
	}
}

func TestLongDeadNodeIsProbedRarely(t *testing.T) {
	w := &desired.Want{Nodes: []desired.Node{{ID: "n", Stale: true, Down: true}}}
	var s Suspects
	probes := 0
	for range hopefulRounds + 5*slowRounds {
		probed := s.Next(w, Paths(w, 4789), nil)
		s.Record(probed, slices.Repeat([]bool{false}, len(probed)))
		probes += len(probed)
	}
	if want := hopefulRounds + 5; probes != want || !s.Silent()["n"] {
		t.Errorf("%d probes, and %v are silent; want %d probes of a silent node", probes, s.Silent(), want)
	}
}
