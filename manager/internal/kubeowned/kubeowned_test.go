package kubeowned

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// placeholders shortens the changes in the tests. The namespace shop exists, and the namespace gone was removed.
var placeholders = strings.NewReplacer(
	"SHOP", `labels{key:"com.docker.stack.namespace" value:"shop"}`,
	"GONE", `labels{key:"com.docker.stack.namespace" value:"gone"}`,
	"WEB", `labels{key:"muster.kube.owner" value:"deployments/web"}`,
	"CLAIM", `labels{key:"muster.kube.owner" value:"persistentvolumeclaims/data"}`,
)

func parse(t *testing.T, text string) *raftpb.Change {
	t.Helper()
	change := new(raftpb.Change)
	if err := prototext.Unmarshal([]byte(placeholders.Replace(text)), change); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return change
}

func newState(t *testing.T) *state.State {
	t.Helper()
	return storetest.State(t,
		parse(t, `create_cluster{id:"c" format:3}`),
		parse(t, `change_stack{name:"shop" documents_index:0 documents{resource:"deployments" name:"web"}
			documents{resource:"persistentvolumeclaims" name:"data"} documents{resource:"persistentvolumeclaims" name:"restored"}}`),
		parse(t, `put_service{id:"web" spec{name:"shop_web" SHOP WEB replicated{replicas:1}}}`),
		parse(t, `put_service{id:"plain" spec{name:"plain"}}`),
		parse(t, `put_file{id:"env" spec{kind:FILE_KIND_SECRET name:"shop_env" SHOP WEB}}`),
		parse(t, `create_volume{spec{name:"shop_data" SHOP CLAIM}}`),
		parse(t, `create_volume{spec{name:"shop_restored"}}`),
		parse(t, `create_volume{spec{name:"shop_other"}}`),
		parse(t, `create_volume{spec{name:"gone_data" GONE CLAIM}}`),
	)
}

func TestAllowedChanges(t *testing.T) {
	st := newState(t)
	for _, change := range []string{
		`put_service{id:"web" spec{name:"shop_web" SHOP WEB replicated{replicas:5}}}`,
		`put_service{id:"web" spec{name:"shop_web" SHOP WEB replicated{replicas:1}} restarts:1}`,
		`put_service{id:"plain" spec{name:"plain" GONE} rollback:true}`,
		`pause_service{id:"web"}`,
		`autoscale_service{id:"plain"}`,
		`delete_service{id:"plain"}`,
		`put_file{id:"new"}`,
		`update_volume{name:"shop_data" SHOP CLAIM availability:AVAILABILITY_DRAIN}`,
		`update_volume{name:"shop_other" GONE}`,
		`remove_volume{name:"shop_other"}`,
		`change_stack{name:"shop" documents_index:0 documents{resource:"deployments" name:"web"} services{id:"web" spec{SHOP WEB}}}`,
		`change_stack{name:"shop" remove:true volumes{name:"shop_data"}}`,

		// A volume that outlived its namespace can be removed, released, or taken over by a stack.
		`remove_volume{name:"gone_data"}`,
		`update_volume{name:"gone_data"}`,
		`update_volume{name:"gone_data" GONE CLAIM availability:AVAILABILITY_DRAIN}`,
		`change_stack{name:"gone" volumes{name:"gone_data" GONE}}`,
	} {
		if err := Check(st, parse(t, change)); err != nil {
			t.Errorf("%s: %v", change, err)
		}
	}
}

func TestRejectedChanges(t *testing.T) {
	const forged = "only the Kubernetes API sets it"
	st := newState(t)
	for _, tc := range []struct{ change, want string }{
		{`put_service{id:"web" spec{name:"shop_web" SHOP WEB task{}}}`, "kubectl -n shop edit deployments/web"},
		{`put_service{id:"web" spec{name:"shop_web" SHOP}}`, "kubectl -n shop edit deployments/web"},
		{`put_service{id:"web" spec{name:"shop_web" SHOP WEB} rollback:true}`, "kubectl -n shop rollout undo deployments/web"},
		{`autoscale_service{id:"web"}`, "kubectl -n shop autoscale deployments/web"},
		{`delete_service{id:"web"}`, "kubectl -n shop delete deployments/web"},
		{`put_service{id:"plain" spec{SHOP}}`, "stack shop is a Kubernetes namespace"},
		{`put_service{id:"plain" spec{task_labels{key:"app" value:"web"}}}`, "sets task_labels"},
		{`put_file{id:"env"}`, "is generated for the Kubernetes object deployments/web"},
		{`delete_file{id:"env"}`, "kubectl -n shop delete deployments/web"},
		{`update_volume{name:"shop_data" SHOP}`, "kubectl -n shop edit persistentvolumeclaims/data"},
		{`update_volume{name:"shop_data" GONE CLAIM}`, "kubectl -n shop edit persistentvolumeclaims/data"},
		{`remove_volume{name:"shop_data"}`, "kubectl -n shop delete persistentvolumeclaims/data"},
		{`remove_volume{name:"shop_restored"}`, "kubectl -n shop delete pvc restored"},

		{`put_service{id:"plain" spec{WEB}}`, forged},
		{`put_service{id:"plain" spec{task{containers{mounts{volume{volume{CLAIM}}}}}}}`, forged},
		{`put_file{spec{WEB}}`, forged},
		{`create_network{spec{WEB}}`, forged},
		{`create_volume{spec{CLAIM}}`, forged},
		{`update_volume{name:"shop_other" CLAIM}`, forged},
		{`update_volume{name:"gone_data" SHOP CLAIM}`, forged},
		{`change_stack{services{spec{WEB}}}`, forged},
		{`change_stack{files{spec{WEB}}}`, forged},
		{`change_stack{networks{spec{WEB}}}`, forged},
		{`change_stack{new_volumes{spec{CLAIM}}}`, forged},
		{`change_stack{volumes{name:"shop_other" CLAIM}}`, forged},
	} {
		if err := Check(st, parse(t, tc.change)); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", tc.change, err, tc.want)
		}
	}
}
