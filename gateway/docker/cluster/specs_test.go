package cluster

import (
	"slices"
	"testing"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/gateway/docker/rest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestNoSettingIsIgnored(t *testing.T) {
	for body, want := range map[string]int{
		`{"Availability":"asleep"}`: 400,
		`{"Spec":{"Name":"mine"}}`:  400,
		`{"Spec":{"Orchestration":{"TaskHistoryRetentionLimit":4294967297}}}`: 400,
		`{"Spec":{"Raft":{"SnapshotInterval":1000000001}}}`:                   400,
		`{"Spec":{"Labels":{"a":"b"}}}`:                                       501,
		`{"Spec":{"Raft":{"KeepOldSnapshots":101}}}`:                          400,
		`{"Spec":{"Raft":{"ElectionTick":20}}}`:                               501,
		`{"Spec":{"CAConfig":{"SigningCAKey":"k"}}}`:                          400,
		`{"Spec":{"CAConfig":{"ExternalCAs":[{"URL":"https://ca"}]}}}`:        400,
		`{"Spec":{"TaskDefaults":{"LogDriver":{"Name":"syslog"}}}}`:           501,
	} {
		var in swarm.InitRequest
		if err := rest.Unmarshal([]byte(body), &in); err != nil {
			t.Fatal(err)
		}
		if _, err := initRequest(in); err == nil || rest.ErrorOf(err).Status != want {
			t.Errorf("%s: %v, want status %d", body, err, want)
		}
	}
}

func TestHarmlessSettingsDoNotFailACall(t *testing.T) {
	defaults := swarm.RaftConfig{ElectionTick: 10, HeartbeatTick: 1, LogEntriesForSlowFollowers: 500, SnapshotInterval: 5000}
	if next, err := clusterSpec(swarm.Spec{Raft: defaults}, nil); err != nil || next.GetSnapshotInterval() != 5000 {
		t.Errorf("Docker's raft defaults: %v, %v", next, err)
	}
	var named docker.NodeSpec
	named.Name, named.Labels = "other", map[string]string{"a": "b"}
	if next, err := nodeSpec(named, new(clusterpb.Node)); err != nil || next.GetLabels()["a"] != "b" {
		t.Errorf("a node's name: %v, %v", next, err)
	}
}

// The settings of any new cluster can be read and written back without a change.
func FuzzInit(f *testing.F) {
	f.Add([]byte(`{"DefaultAddrPool":["10.0.0.0/8"],"Availability":"drain"}`))
	f.Add([]byte(`{"Spec":{"Orchestration":{"TaskHistoryRetentionLimit":0},"Dispatcher":{"HeartbeatPeriod":5000000000}}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var in swarm.InitRequest
		if rest.Unmarshal(body, &in) != nil {
			return
		}
		r, err := initRequest(in)
		if err != nil {
			return
		}
		shown := docker.ClusterInfoOf(&clusterpb.Cluster{Spec: r.GetSpec()}).Spec
		if again, err := clusterSpec(shown, r.GetSpec()); err != nil || !proto.Equal(again, r.GetSpec()) {
			t.Errorf("%v is written back as %v, %v", r.GetSpec(), again, err)
		}
	})
}

func FuzzNodeSpec(f *testing.F) {
	f.Add([]byte(`{"Role":"worker","Availability":"drain","Labels":{"a":"b"}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var in docker.NodeSpec
		if rest.Unmarshal(body, &in) != nil {
			return
		}
		taints := []string{"gpu:no-schedule"}
		next, err := nodeSpec(in, &clusterpb.Node{Spec: &clusterpb.NodeSpec{Taints: taints}})
		if err == nil && in.Taints == nil && !slices.Equal(next.GetTaints(), taints) {
			t.Errorf("taints changed to %v", next.GetTaints())
		}
	})
}
