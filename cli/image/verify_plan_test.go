package image

import (
	"fmt"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestVerifyPlan(t *testing.T) {
	const ready, down = clusterpb.NodeStatus_STATE_READY, clusterpb.NodeStatus_STATE_DOWN
	holder := func(id string, state clusterpb.NodeStatus_State, name, digest string) *clusterpb.Node {
		return &clusterpb.Node{
			Id: id, Description: &clusterpb.NodeDescription{Hostname: id, ControlAddr: id}, Status: &clusterpb.NodeStatus{State: state},
			Images: []*clusterpb.NodeImage{{Name: "docker.io/library/" + name, Digest: digest}},
		}
	}
	nodes := []*clusterpb.Node{
		holder("w", ready, "app@sha256:11", "sha256:11"), holder("m", ready, "app:latest", "sha256:11"), holder("x", down, "web:1", "sha256:22"),
	}
	for q, want := range map[verifyQuery]string{
		{}:                        "m[][w] w[][m] x[][w m]",
		{image: "app"}:            "m[app sha256:11][w] w[app sha256:11][m]",
		{image: "web:1"}:          "m[web:1 sha256:22][] w[web:1 sha256:22][] x[web:1 sha256:22][]",
		{image: "1", nodeID: "w"}: "w[1 sha256:11][m]",
	} {
		var got []string
		for _, j := range q.plan(nodes) {
			got = append(got, fmt.Sprintf("%s%v%v", j.node.GetId(), j.request.GetImages(), j.request.GetPeers()))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%+v: %v, want %s", q, got, want)
		}
	}
}

func TestVerifySendsLoginOnlyToNodesWithTheImage(t *testing.T) {
	nodes := []*clusterpb.Node{
		{Id: "holder", Images: []*clusterpb.NodeImage{{Name: "docker.io/library/app:latest", Digest: "sha256:11"}}}, {Id: "other"},
	}
	for selected, want := range map[string]string{"": "holder=login other=", "other": "other=login"} {
		var got []string
		for _, j := range (verifyQuery{image: "app", nodeID: selected, auth: "login"}).plan(nodes) {
			got = append(got, j.node.GetId()+"="+j.request.GetRegistryAuth())
		}
		if strings.Join(got, " ") != want {
			t.Errorf("--node %q: %v, want %s", selected, got, want)
		}
	}
}
