package claims

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/encoding/prototext"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

var placeholders = strings.NewReplacer(
	"RED", `labels{key:"team" value:"red"}`,
	"BLUE", `labels{key:"team" value:"blue"}`,
	"SHOP", `labels{key:"com.docker.stack.namespace" value:"shop"}`,
	"BLOG", `labels{key:"com.docker.stack.namespace" value:"blog"}`,
	"CLAIM", `name:"shop_data" labels{key:"muster.kube.owner" value:"persistentvolumeclaims/data"}`,
	"STATIC", `labels{key:"muster.kube.static" value:"true"}`,
	"UNBOUND", `options{key:"type" value:"unbound"} options{key:"device" value:"unbound"}`,
)

func parse(t *testing.T, text string) *raftpb.Change {
	t.Helper()
	change := new(raftpb.Change)
	if err := prototext.Unmarshal([]byte(placeholders.Replace(text)), change); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return change
}

// newState applies the changes a minute apart, in a cluster whose only user has the role for the team red.
func newState(t *testing.T, role clusterpb.Role, changes ...string) *state.State {
	t.Helper()
	user := &clusterpb.User{Name: "red", Grants: []*clusterpb.Grant{{Role: role, Labels: map[string]string{"team": "red"}}}}
	st := storetest.State(t, parse(t, `create_cluster{id:"c" format:4}`), state.PutUser(user))
	for i, change := range changes {
		st = storetest.ApplyAt(t, st, storetest.Start().Add(time.Duration(i+1)*time.Minute), parse(t, change))
	}
	return st
}

// mounting returns the change that creates a service with one volume.
func mounting(name, labels, volume string) string {
	return fmt.Sprintf(`put_service{id:%q spec{name:%[1]q %s task{containers{mounts{target:"/data" volume{volume{%s}}}}}}}`, name, labels, volume)
}

func TestCheck(t *testing.T) {
	const staticClaim = `change_stack{name:"shop" new_volumes{spec{CLAIM RED UNBOUND}}}`
	web := mounting("web", "RED", `name:"data" RED`)
	unlabeled := mounting("web", "RED", `name:"data"`)
	for _, tc := range []struct {
		name, service, change string
		rejected              bool
	}{
		{"a volume of another team", web, `create_volume{spec{name:"data" BLUE}}`, true},
		{"a volume of no team", web, `create_volume{spec{name:"data"}}`, true},
		{"a volume of the same team", web, `create_volume{spec{name:"data" RED}}`, false},
		{"another name", web, `create_volume{spec{name:"data2" BLUE}}`, false},
		{"another kind", web, `create_network{spec{name:"data" BLUE}}`, false},
		{"a mount that creates the volume", web, mounting("db", "BLUE", `name:"data" BLUE`), true},
		{"a stack", web, `change_stack{new_volumes{spec{name:"data" BLUE}}}`, true},
		{"a stack that rewrites the service", web, `change_stack{new_volumes{spec{name:"data" BLUE}} services{id:"web"}}`, false},
		{"a template", mounting("web", "RED", `name:"{{.Service.Name}}-{{.Task.Slot}}" RED`), `create_volume{spec{name:"web-7" BLUE}}`, true},
		{"a service without deployers", mounting("web", "BLUE", `name:"data" RED`), `create_volume{spec{name:"data" BLUE}}`, false},
		{"an admin's mount", unlabeled, `create_volume{spec{name:"data"}}`, false},
		{"an unlabeled mount and another stack", unlabeled, `create_volume{spec{name:"data" BLOG}}`, true},
		{"a static claim that a deployer mounts", mounting("web", "RED SHOP", "CLAIM RED"), staticClaim, true},
		{"a static claim that an admin mounts", mounting("web", "SHOP", "CLAIM"), staticClaim, false},
		{"a static claim that nobody mounts", mounting("web", "RED SHOP", `name:"other"`), staticClaim, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			err := Check(newState(t, clusterpb.Role_ROLE_DEPLOYER, tc.service), parse(t, tc.change))
			if errdefs.IsFailedPrecondition(err) != tc.rejected {
				t.Errorf("got %v, want rejected=%t", err, tc.rejected)
			}
			if err := Check(newState(t, clusterpb.Role_ROLE_VIEWER, tc.service), parse(t, tc.change)); err != nil {
				t.Errorf("in a cluster without deployers: %v", err)
			}
		})
	}
}

func TestGate(t *testing.T) {
	const (
		outside  = "outside the scope"
		unbound  = `"data" is not bound`
		blue     = `create_volume{spec{name:"data" BLUE}}`
		restored = `create_volume{spec{name:"data"}}`
		document = `change_stack{name:"shop" documents_index:0 documents{resource:"persistentvolumeclaims" name:"data" content:%q}}`
		manager  = `put_node{id:"m" role:NODE_ROLE_MANAGER}`
		serving  = `observe_node{id:"m" description{kube_addr:":6443"} status{state:STATE_READY}}`
	)
	web := mounting("web", "RED", `name:"data" RED`)
	pod := mounting("web", "", "CLAIM")
	owned := mounting("web", `labels{key:"muster.kube.owner" value:"pods/web"}`, "CLAIM")
	unprovisioned := fmt.Sprintf(document, `{"status":{"conditions":[{"type":"muster.kube.unprovisioned"}]}}`)
	for _, tc := range []struct {
		name    string
		changes []string
		want    string
	}{
		{"a new volume", []string{web}, ""},
		{"the team's volume", []string{web, `create_volume{spec{name:"data" RED}}`}, ""},
		{"another team's volume", []string{blue, web}, outside},
		{"a volume that an admin shared", []string{blue, mounting("web", "RED", `name:"data"`)}, ""},
		{"a volume restored before the rollout", []string{restored, web}, ""},
		{"a volume restored after the rollout", []string{web, restored}, outside},
		{"a copy without a record", []string{web, `put_node{id:"n" role:NODE_ROLE_WORKER}`, `observe_node{id:"n" volumes{volumes{spec{name:"data" BLUE}}}}`}, outside},
		{"a template", []string{mounting("web", "RED", `name:"data{{.Task.Slot}}" RED`), `create_volume{spec{name:"data1" BLUE}}`}, outside},
		{"a claim", []string{pod, fmt.Sprintf(document, `{"metadata":{}}`)}, ""},
		{"an unbound claim", []string{pod, `create_volume{spec{CLAIM UNBOUND}}`}, unbound},
		{"a missing static claim", []string{mounting("web", "", "CLAIM STATIC")}, unbound},
		{"an unprovisioned claim", []string{owned, unprovisioned, manager, serving}, "waiting for its volume"},
		{"a one-off task with that claim", []string{pod, unprovisioned, manager, serving}, ""},
		{"that claim without the API", []string{owned, unprovisioned, manager}, ""},
		{"that claim while the API is down", []string{owned, unprovisioned, manager, serving, `observe_node{id:"m" status{state:STATE_DOWN}}`}, ""},
		{"that claim after a demotion", []string{owned, unprovisioned, `put_node{id:"m" role:NODE_ROLE_WORKER}`, serving}, ""},
		{"a deleted claim", []string{pod, fmt.Sprintf(document, `{"metadata":{"deletionTimestamp":"2026-01-01T00:00:00Z"}}`)}, "is being deleted"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			st := newState(t, clusterpb.Role_ROLE_DEPLOYER, tc.changes...)
			svc, _ := st.Service("web")
			got := NewGate(st).Blocked(&clusterpb.Task{ServiceId: "web", ServiceName: "web", Slot: 1, Spec: svc.GetSpec().GetTask()})
			if (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

func TestOverlap(t *testing.T) {
	for pair, want := range map[string]bool{
		"db db": true, "db db1": false, "db* db1": true, "db* db": true, "db* d": false, "db* d*": true, "db* dc*": false, "* db": true,
		" ": false, "* ": false, // anonymous volumes
	} {
		a, b, _ := strings.Cut(pair, " ")
		if Overlap(a, b) != want || Overlap(b, a) != want {
			t.Errorf("%q and %q: want overlap=%t in both orders", a, b, want)
		}
	}
}
