package reachability

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// pathsOf evaluates the nodes a, b and c. "a>b" is a's report that the tunnel to b is closed, and "-a" makes a down.
func pathsOf(reports, code string) Paths {
	var nodes []*clusterpb.Node
	for _, id := range []string{"a", "b", "c"} {
		n := &clusterpb.Node{
			Id: id, Description: &clusterpb.NodeDescription{Hostname: id}, Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY},
		}
		for word := range strings.FieldsSeq(reports) {
			if peer, ok := strings.CutPrefix(word, id+">"); ok {
				n.Description.Findings = append(n.Description.Findings, &clusterpb.Finding{Code: code, PeerId: peer})
			} else if word == "-"+id {
				n.Status.State = clusterpb.NodeStatus_STATE_DOWN
			}
		}
		nodes = append(nodes, n)
	}
	return Of(slices.Values(nodes))
}

func TestBrokenPathsAreAttributedToTheirSource(t *testing.T) {
	for name, tt := range map[string]struct{ reports, code, want string }{
		"no findings":           {"", "tunnel-closed", "0 0 0"},
		"both ends report":      {"a>c b>c c>a c>b", "tunnel-closed", "0 0 2"},
		"only the peers report": {"a>c b>c", "tunnel-closed", "0 0 2"},
		"only the node reports": {"c>a c>b", "peer-unreachable", "0 0 2"},
		"one path":              {"a>b", "tunnel-closed", "1 1 0"},
		"all paths":             {"a>b b>c c>a", "tunnel-closed", "1 1 1"},
		"a down node":           {"a>c b>c c>a -c", "tunnel-closed", "0 0 0"},
		"a removed node":        {"a>x", "tunnel-closed", "0 0 0"},
		"a path that works":     {"a>c b>c", "mtu-too-large", "0 0 0"},
	} {
		p := pathsOf(tt.reports, tt.code)
		if got := fmt.Sprint(p.Level("a"), p.Level("b"), p.Level("c")); got != tt.want {
			t.Errorf("%s: levels %s, want %s", name, got, tt.want)
		}
	}
}

func TestStrands(t *testing.T) {
	published := []*clusterpb.Port{{Target: 80, Published: 80}}
	for name, tt := range map[string]struct {
		reports, to string
		state       clusterpb.TaskState
		ports       []*clusterpb.Port
		want        bool
	}{
		"to the closed node":     {"a>c b>c", "c", lifecycle.Running, published, true},
		"to an open node":        {"a>c b>c", "b", lifecycle.Running, published, false},
		"no node yet":            {"a>c b>c", "", lifecycle.Running, published, false},
		"both ends look alike":   {"a>c", "c", lifecycle.Running, published, false},
		"the task has failed":    {"a>c b>c", "c", lifecycle.Failed, published, false},
		"the task needs no mesh": {"a>c b>c", "c", lifecycle.Running, nil, false},
		"its own node is down":   {"b>c -a", "c", lifecycle.Running, published, false},
	} {
		old := &clusterpb.Task{NodeId: "a", Desired: lifecycle.Running, Ports: tt.ports, Status: &clusterpb.TaskStatus{State: tt.state}}
		if got := pathsOf(tt.reports, "tunnel-closed").Strands(nil, old, tt.to); (got != "") != tt.want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
