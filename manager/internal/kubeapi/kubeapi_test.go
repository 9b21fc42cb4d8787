package kubeapi

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/manager/internal/kubeowned"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/id"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/page"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

const owned = `labels{key:"muster.kube.owner" value:"deployments/web"}`

type fixture struct {
	*apitest.Store

	t *testing.T
}

func newFixture(t *testing.T) fixture {
	t.Helper()
	create := &raftpb.CreateCluster{Id: "c", Format: format.Third}
	return fixture{apitest.New(t, &raftpb.Change{Kind: &raftpb.Change_CreateCluster{CreateCluster: create}}, storetest.Ingress("10.0.0.0/16")), t}
}

// request parses a write to the namespace shop that is based on the current state.
func (f fixture) request(fields string) *kubepb.WriteDocumentsRequest {
	f.t.Helper()
	r := new(kubepb.WriteDocumentsRequest)
	if err := prototext.Unmarshal([]byte(`stack:"shop" put{resource:"deployments" name:"web"} `+fields), r); err != nil {
		f.t.Fatal(err)
	}
	r.Index = f.State().Index
	return r
}

func (f fixture) send(r *kubepb.WriteDocumentsRequest) (*kubepb.WriteDocumentsResponse, error) {
	return (&Server{Store: f.Store}).WriteDocuments(apitest.Request(f.t, id.New()), r)
}

// write returns the service shop_web after a write that must succeed.
func (f fixture) write(fields string) *clusterpb.Service {
	f.t.Helper()
	if resp, err := f.send(f.request(fields)); err != nil || resp.GetIndex() != f.State().Index {
		f.t.Fatalf("%s: %v, %v", fields, resp, err)
	}
	svc, _ := f.State().ServiceByName("shop_web")
	return svc
}

func web(mode, container, more string) string {
	return fmt.Sprintf(`services{spec{name:"shop_web" %s %s task{networks{network:"kubernetes"} containers{image:"nginx" %s}}} %s}`, owned, mode, container, more)
}

func secret(content string) string {
	return fmt.Sprintf(`files{spec{kind:FILE_KIND_SECRET name:"shop_env" %s} content:%q}`, owned, content)
}

func TestNewContentRollsUnlessNoRoll(t *testing.T) {
	f := newFixture(t)
	const mount, noRoll = `files{kind:FILE_KIND_SECRET name:"shop_env"}`, ` no_roll:"shop_env"`
	first := f.write("objects{" + secret("") + web("replicated{replicas:1}", mount, "") + "}")
	quiet := f.write("objects{" + secret("2") + web("replicated{replicas:2}", mount, "") + "}" + noRoll)
	if quiet.GetSpecVersion() != first.GetSpecVersion() || quiet.GetFiles()[0].GetRevision() != 2 {
		t.Errorf("after no_roll the service is %v, want revision 2 and no rollout", quiet)
	}
	if rolled := f.write("objects{" + secret("3") + "}"); rolled.GetSpecVersion() != f.State().Index || rolled.GetFiles()[0].GetRevision() != 3 {
		t.Errorf("the service is %v, want a rollout to revision 3", rolled)
	}
	f.write("objects{" + web("replicated{}", "", "") + `} remove{kind:KIND_SECRET name:"shop_env"}`)
	f.write("objects{" + secret("4") + "}")
	if record, _ := state.Stack(f.State(), "shop"); len(record.GetRetired())+len(record.GetRevisions()) > 0 {
		t.Errorf("the stack is %v, want no revision, and the secret no longer retired", record)
	}
}

func TestLiveContentNeverRolls(t *testing.T) {
	f := newFixture(t)
	f.Commit(&raftpb.Change{Kind: &raftpb.Change_RaiseFormat{RaiseFormat: &raftpb.RaiseFormat{Format: format.Fourth}}})
	service := web("replicated{replicas:1}", `files{kind:FILE_KIND_SECRET name:"shop_env"}`, "")
	first := f.write("objects{" + secret("1") + service + "}")
	next := f.write("objects{" + strings.Replace(secret("1"), "spec{", `spec{live{source:"a"} `, 1) + service + "}")
	if next.GetSpecVersion() != first.GetSpecVersion() || next.GetFiles()[0].GetLive().GetSource() != "a" {
		t.Errorf("the service is %v, want the live revision and no rollout", next)
	}
}

func TestAutoscalingKeepsReplicasAndCausesNoConflict(t *testing.T) {
	f := newFixture(t)
	const policy = "autoscale{min:1 max:9 connections:5}"
	svc := f.write("objects{" + web("replicated{replicas:2}", "", policy) + "}")
	f.Races = append(f.Races, func(*state.State) *raftpb.Change {
		return state.AutoscaleService(svc, svc.GetAutoscale().GetPolicy(), 7, "load")
	})
	if svc := f.write("objects{" + web("replicated{replicas:2}", `env:"A=b"`, policy) + "}"); spec.Replicas(svc.GetSpec()) != 7 {
		t.Errorf("the service is %v, want the autoscaler's 7 replicas", svc)
	}
	if svc := f.write("objects{" + web("replicated{replicas:2}", `env:"A=b"`, "") + "}"); spec.Replicas(svc.GetSpec()) != 2 || svc.GetAutoscale() != nil {
		t.Errorf("the service is %v, want 2 replicas and no policy", svc)
	}
}

func TestServicesAreReplacedAndPaused(t *testing.T) {
	f := newFixture(t)
	replicated := f.write("objects{" + web("replicated{}", "", "") + `} paused:"shop_web"`)
	job := "objects{" + web("replicated_job{completions:1}", "", "") + "}"
	first := f.write(job)
	second := f.write(job + ` remove{kind:KIND_SERVICE name:"shop_web"}`)
	if !replicated.GetPausedToZero() || first.GetPausedToZero() || first.GetId() == replicated.GetId() || second.GetId() == first.GetId() {
		t.Errorf("want a paused service and two new jobs, got\n%v\n%v\n%v", replicated, first, second)
	}
	if again := f.write(job); again != second {
		t.Errorf("an unchanged job was written again: %v", again)
	}
}

func TestRejectedWritesChangeNothing(t *testing.T) {
	f := newFixture(t)
	f.Commit(
		state.PutService(&raftpb.PutService{Id: "a", Spec: &clusterpb.ServiceSpec{Name: "blog_web", Labels: map[string]string{"com.docker.stack.namespace": "blog"}}}),
		state.PutFile(&raftpb.PutFile{Id: "b", Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: "shop_env"}}),
		storetest.Network("c", "kubernetes", "10.9.0.0/24"),
	)
	f.write("")
	for want, edit := range map[string]func(*kubepb.WriteDocumentsRequest){
		"were changed at index":     func(r *kubepb.WriteDocumentsRequest) { r.Index-- },
		"name of a Compose stack":   func(r *kubepb.WriteDocumentsRequest) { r.Stack = "blog" },
		"other than a slash":        func(r *kubepb.WriteDocumentsRequest) { r.Put[0].Name = "a/b" },
		"not created for namespace": func(r *kubepb.WriteDocumentsRequest) { proto.Merge(r, f.request("objects{"+secret("x")+"}")) },
		"a user created the network": func(r *kubepb.WriteDocumentsRequest) {
			proto.Merge(r, f.request("objects{"+web("replicated{}", "", "")+"}"))
		},
	} {
		r, before := f.request(""), f.State()
		edit(r)
		if _, err := f.send(r); err == nil || !strings.Contains(err.Error(), want) || f.State() != before {
			t.Errorf("got %v, want %q and no change", err, want)
		}
	}
	f.write(`remove{kind:KIND_SECRET name:"shop_env"}`)
	if _, ok := f.State().File("b"); !ok {
		t.Error("the namespace removed a secret that it does not own")
	}
}

// TestVolumesWithoutRecord covers a volume that a StatefulSet's pod created, and a restored volume.
func TestVolumesWithoutRecord(t *testing.T) {
	f := newFixture(t)
	labels := map[string]string{"com.docker.stack.namespace": "shop", "muster.kube.owner": "deployments/web"}
	f.Commit(state.PutNode(&raftpb.PutNode{Id: "n", Role: clusterpb.NodeRole_NODE_ROLE_WORKER}), state.ObserveNode(&raftpb.ObserveNode{
		Id: "n", Volumes: &raftpb.NodeVolumes{Volumes: []*clusterpb.NodeVolume{
			{Spec: &clusterpb.VolumeSpec{Name: "shop_data", Labels: labels}}, {Spec: &clusterpb.VolumeSpec{Name: "shop_restored"}},
		}},
	}))
	for _, claim := range []string{"data", "restored"} {
		f.write(fmt.Sprintf(`put{resource:"persistentvolumeclaims" name:%q} objects{volumes{spec{name:"shop_%[1]s" %s} policy{scope:SCOPE_SINGLE}}}`, claim, owned))
		if err := kubeowned.Check(f.State(), state.RemoveVolume("shop_"+claim)); !errdefs.IsFailedPrecondition(err) {
			t.Errorf("the removal of the volume of claim %s returns %v", claim, err)
		}
	}
	f.write(`remove{kind:KIND_VOLUME name:"shop_data"}`)
	if v, _ := f.State().Volume("shop_data"); !v.GetRemoved() || len(v.GetSpec().GetLabels()) != len(labels) {
		t.Errorf("the volume is %v, want it removed and still in the scope of its namespace", v)
	}
}

func TestNewClaimActivatesTheVolumeThatARecoveryKept(t *testing.T) {
	f := newFixture(t)
	const document = `{resource:"persistentvolumeclaims" name:"data"}`
	const claim = `put` + document + ` objects{volumes{spec{name:"shop_data" labels{key:"muster.kube.owner" value:"persistentvolumeclaims/data"}} policy{scope:SCOPE_SINGLE}}}`
	f.write(claim)
	v, _ := f.State().Volume("shop_data")
	f.Commit(state.UpdateVolume(&raftpb.UpdateVolume{Name: v.GetId(), Version: v.GetVersion(), Labels: v.GetSpec().GetLabels(), Availability: volume.Pause}))
	for _, want := range []clusterpb.VolumePolicy_Availability{volume.Pause, volume.Active} { // an update, then a creation
		f.write(claim)
		if v, _ := f.State().Volume("shop_data"); volume.Availability(v) != want {
			t.Errorf("the volume is %v, want %s", v, want)
		}
		f.write(`delete` + document)
	}
}

func TestRecreatedClaimWarnsOnlyIfItStartsEmpty(t *testing.T) {
	for options, want := range map[string]int{"": 1, `options{key:"type" value:"unbound"} options{key:"device" value:"unbound"}`: 0} {
		f := newFixture(t)
		claim := `objects{volumes{spec{name:"shop_data" labels{key:"muster.kube.owner" value:"persistentvolumeclaims/data"} ` + options + `}}}`
		f.write(claim)
		if resp, err := f.send(f.request(`remove{kind:KIND_VOLUME name:"shop_data"} ` + claim)); err != nil || len(resp.GetWarnings()) != want {
			t.Errorf("with the options %q: %v, %v", options, resp, err)
		}
	}
}

func TestClaimWarnsOfAShorterHistory(t *testing.T) {
	create := state.CreateCluster(&raftpb.CreateCluster{Id: "c", Format: format.Newest})
	f := fixture{apitest.New(t, create, state.PutBackupSpec(&clusterpb.BackupSpec{Schedule: "@daily", Destination: "/backups"})), t}
	claim := func(schedule string) string {
		return `objects{volumes{spec{name:"shop_data" labels{key:"muster.kube.owner" value:"persistentvolumeclaims/data"} ` +
			`labels{key:"muster.backup.keep" value:"14"} labels{key:"muster.backup" value:"` + schedule + `"}}}}`
	}
	f.write(claim("daily"))
	if resp, err := f.send(f.request(claim("hourly"))); err != nil || !strings.Contains(fmt.Sprint(resp.GetWarnings()), "from 14 days to 14 hours") {
		t.Errorf("%v, %v", resp, err)
	}
}

// TestLargestSecret uses dry runs, which check the size of the log entry in the same way as real writes.
func TestLargestSecret(t *testing.T) {
	f := newFixture(t)
	for copies, fits := range map[int]bool{4: true, 5: false} {
		r := f.request("dry_run:true objects{" + strings.Repeat(secret(""), copies) + "}")
		r.Put[0].Content = make([]byte, 4<<20/3) // base64
		for i, declared := range r.GetObjects().GetFiles() {
			declared.Spec.Name, declared.Content = fmt.Sprint("shop_", i), make([]byte, 1<<20)
		}
		if _, err := f.send(r); (err == nil) != fits || err != nil && !errdefs.IsResourceExhausted(err) || f.Proposals > 0 {
			t.Errorf("%d copies: %v after %d proposals", copies, err, f.Proposals)
		}
	}
}

func TestBatchesAreSplit(t *testing.T) {
	f := newFixture(t)
	r := f.request("")
	for i := range 4 {
		r.Put = append(r.Put, &clusterpb.Document{Resource: "secrets", Name: fmt.Sprint(i), Content: bytes.Repeat([]byte("x"), page.MostBytes/3)})
	}
	if _, err := f.send(r); err != nil {
		t.Fatal(err)
	}
	var indexes []uint64
	documents := 0
	follow := follower{sent: state.NewState(), send: func(m *kubepb.FollowDocumentsResponse) error {
		indexes, documents = append(indexes, m.GetIndex()), documents+len(m.GetDocuments())
		return nil
	}}
	if err := follow.sendBatch(f.State(), f.State().Refs()); err != nil || documents != 5 || len(indexes) != 2 || indexes[0] != 0 || indexes[1] != f.State().Index {
		t.Errorf("sent %d documents with the indexes %v: %v", documents, indexes, err)
	}
}
