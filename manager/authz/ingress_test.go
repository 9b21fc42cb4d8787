package authz

import (
	"fmt"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	kubepb "github.com/muster/muster/proto/kube/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

func TestExternalIngressTakesNoForeignHost(t *testing.T) {
	document := func(name, class, spec string) string {
		content := fmt.Sprintf(`{"metadata":{"annotations":{"muster.kubernetes.io/external-class":%q}},"spec":{%s}}`, class, spec)
		return fmt.Sprintf(`{resource:"ingresses" name:%q content:%q}`, name, content)
	}
	rule := func(host, path string) string {
		return fmt.Sprintf(`"rules":[{"host":%q,"http":{"paths":[{"path":%q}]}}]`, host, path)
	}
	store := apitest.New(t)
	for _, change := range []string{
		`create_cluster{id:"c" format:5}`,
		`change_stack{name:"bank" documents_index:100 documents` + document("a", "edge", rule("a.bank.test", "/")) +
			` documents` + document("b", "", rule("own.test", "/")) + `}`,
		`change_stack{name:"shop" documents_index:100 documents` + document("shared", "edge", rule("a.bank.test", "/shop")) + `}`,
	} {
		store.Commit(parse(t, new(raftpb.Change), change))
	}
	write := func(grant, put string) error {
		scope := NewScope(store.State(), parse(t, new(clusterpb.User), "grants{"+grant+"}"))
		return scope.kubeRequest(access.DeployStack, parse(t, new(kubepb.WriteDocumentsRequest), `stack:"shop" put`+put))
	}
	for put, denied := range map[string]bool{
		document("new", "edge", rule("shop.test", "/")):           false,
		document("shared", "edge", rule("a.bank.test", "/shop")):  false,
		document("shared", "edge", rule("a.bank.test", "/login")): true,
		document("new", "edge", rule("a.bank.test", "/login")):    true,
		document("new", "", rule("a.bank.test", "/login")):        true,
		document("new", "edge", rule("*.bank.test", "/")):         true,
		document("new", "edge", rule("own.test", "/login")):       true,
		document("new", "", rule("", "/login")):                   true,
		document("new", "", rule("shop.test", "/")):               false,
		document("new", "edge", rule("", "/login")):               true,
		document("new", "edge", `"defaultBackend":{}`):            true,
	} {
		if err := write(`role:ROLE_DEPLOYER stack:"shop"`, put); errdefs.IsPermissionDenied(err) != denied {
			t.Errorf("%s: %v", put, err)
		}
		if err := write("role:ROLE_DEPLOYER", put); err != nil {
			t.Errorf("%s without a scope: %v", put, err)
		}
	}
	if err := write("role:ROLE_DEPLOYER", `{resource:"ingressclasses" name:"edge"}`); !errdefs.IsPermissionDenied(err) {
		t.Errorf("a deployer's class: %v", err)
	}
}
