package cluster

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/gateway/docker/rest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func TestNoSettingIsIgnored(t *testing.T) {
	for body, want := range map[string]int{
		`{"Availability":"asleep"}`: 400,
		`{"Spec":{"Name":"mine"}}`:  400,
		`{"Spec":{"Orchestration":{"TaskHistoryRetentionLimit":4294967297}}}`: 400,
		`{"Spec":{"Raft":{"SnapshotInterval":1000000001}}}`:                   400,
		`{"Spec":{"Labels":{"a b":"c"}}}`:                                     400,
		`{"Spec":{"Raft":{"KeepOldSnapshots":101}}}`:                          400,
		`{"Spec":{"Raft":{"ElectionTick":-1}}}`:                               400,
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

func TestSettingsReadBack(t *testing.T) {
	for _, raft := range []string{
		`"ElectionTick":10,"HeartbeatTick":1,"LogEntriesForSlowFollowers":500`, // Docker's defaults
		`"ElectionTick":20,"HeartbeatTick":2,"LogEntriesForSlowFollowers":1200`,
	} {
		var sent swarm.Spec
		err := rest.Unmarshal([]byte(`{"Name":"default","Labels":{"a":"b"},"Orchestration":{"TaskHistoryRetentionLimit":0},
			"Raft":{"SnapshotInterval":5000,"KeepOldSnapshots":0,`+raft+`},"Dispatcher":{"HeartbeatPeriod":2000000000},
			"CAConfig":{"NodeCertExpiry":7200000000000,"ForceRotate":3,"ExternalCAs":[{"Protocol":"cfssl","URL":"https://ca","Options":{"label":"a"},"CACert":"c"}]},
			"EncryptionConfig":{"AutoLockManagers":true}}`), &sent)
		if err != nil {
			t.Fatal(err)
		}
		next, err := clusterSpec(sent, nil)
		if diff := cmp.Diff(sent, docker.ClusterInfoOf(&clusterpb.Cluster{Spec: next}).Spec); err != nil || diff != "" {
			t.Errorf("%v, -sent +read:\n%s", err, diff)
		}
	}
	var sent docker.NodeSpec
	if err := rest.Unmarshal([]byte(`{"Name":"other","Labels":{"a":"b"},"Role":"manager","Availability":"pause","Taints":["a:no-schedule"]}`), &sent); err != nil {
		t.Fatal(err)
	}
	next, err := nodeSpec(sent, new(clusterpb.Node))
	if diff := cmp.Diff(sent, engineNode(&controlpb.NodeView{Node: &clusterpb.Node{Spec: next}}).Spec); err != nil || diff != "" {
		t.Errorf("%v, -sent +read:\n%s", err, diff)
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
