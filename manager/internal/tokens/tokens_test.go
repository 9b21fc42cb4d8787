package tokens

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

var (
	forAPI   = &clusterpb.TokenSpec{ExpirationSeconds: 7200}
	forVault = &clusterpb.TokenSpec{Audience: "vault", ExpirationSeconds: 600}
)

// cluster has the task t1 on node n1, which runs as shop/app and mounts both tokens.
type cluster struct {
	t  *testing.T
	st *state.State
}

func (c *cluster) State() *state.State { return c.st }
func (c *cluster) IsLeader() bool      { return false }

func (c *cluster) Propose(_ context.Context, changes ...*raftpb.Change) error {
	c.apply(changes...)
	return nil
}

func (c *cluster) apply(changes ...*raftpb.Change) { c.st = storetest.Apply(c.t, c.st, changes...) }

func newCluster(t *testing.T) *cluster {
	t.Helper()
	labels := map[string]string{stack.Label: "shop", kubename.OwnerLabel: "statefulsets/web"}
	c := &cluster{t, storetest.State(t,
		state.CreateCluster(&raftpb.CreateCluster{Id: "c", RootCa: []byte("A"), Format: format.Newest}),
		state.PutNode(&raftpb.PutNode{Id: "n1", Spec: &clusterpb.NodeSpec{}, Role: role.Worker}),
		state.ObserveNode(&raftpb.ObserveNode{Id: "n1", Status: &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY}}),
		storetest.PutService(&clusterpb.Service{Id: "s1", Spec: &clusterpb.ServiceSpec{Name: "shop_web", Labels: labels}}),
		state.CreateTask(&clusterpb.Task{
			Id: "t1", ServiceId: "s1", Slot: 1, Desired: lifecycle.Running, Status: &clusterpb.TaskStatus{State: lifecycle.Pending},
			Spec: &clusterpb.TaskSpec{
				ServiceAccount: &clusterpb.ServiceAccount{Name: "app", PodName: "web-{{.Task.Ordinal}}", PodUid: "{{.Task.ID}}"},
				Containers: []*clusterpb.ContainerSpec{{Files: []*clusterpb.FileReference{
					{AccountFiles: []*clusterpb.AccountFile{{Token: forAPI}, {Token: forVault}}},
				}}},
			},
		}),
		state.AssignTask("t1", "n1", nil),
	)}
	c.putAccount("first")
	return c
}

func (c *cluster) putAccount(uid string) {
	shop, _ := state.Stack(c.st, "shop")
	c.apply(state.ChangeStack(&raftpb.ChangeStack{Name: "shop", Version: shop.GetVersion(), DocumentsIndex: new(c.st.Index), Documents: []*clusterpb.Document{
		{Resource: "serviceaccounts", Name: "app", Content: fmt.Appendf(nil, `{"metadata":{"uid":%q}}`, uid)},
	}}))
}

// rotateRoot starts a rotation and runs the controller. No pod requests a token.
func (c *cluster) rotateRoot() {
	c.apply(state.StartRootRotation(&raftpb.StartRootRotation{Version: c.st.Cluster().GetVersion(), Rotation: &clusterpb.RootRotation{RootCa: []byte("B")}}))
	controller := Controller()
	for _, key := range controller.KeysOf(c.st, state.Ref{Kind: state.KindCluster}) {
		changes, _ := controller.Plan(c.st, key, time.Now())
		c.apply(changes...)
	}
}

func (c *cluster) endPod() {
	c.apply(state.ObserveTask("t1", &clusterpb.TaskStatus{State: lifecycle.Failed}))
}

func (c *cluster) issue(nodeID, taskID string, want *clusterpb.TokenSpec) (*kubepb.IssueTokenResponse, error) {
	ctx := call.NewContext(c.t.Context(), call.Principal{Kind: call.Worker, NodeID: nodeID})
	return Server{Store: c}.IssueToken(ctx, &kubepb.IssueTokenRequest{TaskId: taskID, Spec: want})
}

func (c *cluster) token(want *clusterpb.TokenSpec) string {
	issued, err := c.issue("n1", "t1", want)
	if err != nil {
		c.t.Fatal(err)
	}
	return issued.GetToken()
}

func TestTokenHasKubernetesClaimsAndNeedsNoWrite(t *testing.T) {
	c := newCluster(t)
	c.token(forAPI)
	before := c.st
	payload, _ := base64.RawURLEncoding.DecodeString(strings.Split(c.token(forVault), ".")[1])
	for _, want := range []string{
		`"aud":["vault"]`, `"sub":"system:serviceaccount:shop:app"`, `"kubernetes.io":{"namespace":"shop"`,
		`"pod":{"name":"web-0","uid":"t1"}`, `"serviceaccount":{"name":"app","uid":"first"}`,
	} {
		if !strings.Contains(string(payload), want) {
			t.Errorf("%s does not contain %s", payload, want)
		}
	}
	if c.st != before {
		t.Error("the second token changed the state")
	}
}

func TestNodeGetsOnlyTheTokensOfItsPods(t *testing.T) {
	c := newCluster(t)
	denied := func(nodeID, taskID string, want *clusterpb.TokenSpec) {
		t.Helper()
		if _, err := c.issue(nodeID, taskID, want); !errdefs.IsPermissionDenied(err) {
			t.Errorf("got %v, want a denial", err)
		}
	}
	denied("n2", "t1", forAPI)
	denied("n1", "t2", forAPI)
	denied("n1", "t1", &clusterpb.TokenSpec{Audience: "other", ExpirationSeconds: 600})
	denied("n1", "t1", &clusterpb.TokenSpec{Audience: "vault", ExpirationSeconds: 601})
	c.endPod()
	denied("n1", "t1", forAPI)
}

func TestValidity(t *testing.T) {
	for name, test := range map[string]struct {
		token     *clusterpb.TokenSpec
		audiences []string
		change    func(*cluster)
		age       time.Duration
		want      string
	}{
		"new":                {token: forAPI},
		"requested audience": {token: forVault, audiences: []string{"a", "vault"}},
		"other audience":     {token: forVault, want: `its audience is "vault"`},
		"expired":            {token: forAPI, age: 3 * time.Hour, want: "valid only from"},
		"terminating pod":    {token: forAPI, change: func(c *cluster) { c.apply(state.DeleteService("s1")) }},
		"ended pod":          {token: forAPI, change: (*cluster).endPod, want: "pod web-0 has ended"},
		"new account":        {token: forAPI, change: func(c *cluster) { c.putAccount("second") }, want: "created again"},
		"new root":           {token: forAPI, change: (*cluster).rotateRoot, age: keyOverlap / 2},
		"old key":            {token: forAPI, change: (*cluster).rotateRoot, age: keyOverlap + time.Minute, want: "not signed"},
	} {
		c := newCluster(t)
		r := &kubepb.ReviewTokenRequest{Token: c.token(test.token), Audiences: test.audiences}
		if test.change != nil {
			test.change(c)
		}
		if got := review(c.st, r, time.Now().Add(test.age)).GetError(); (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestRotationCreatesNoFirstKey(t *testing.T) {
	c := newCluster(t)
	c.rotateRoot()
	if c.st.Secrets().GetTokenKeys() != nil {
		t.Error("a cluster without pods has a key, which an earlier state format cannot store")
	}
}

func TestTokenThatIsNewerThanARestoredBackup(t *testing.T) {
	c := newCluster(t)
	c.token(forAPI)
	restored := *c
	c.putAccount("first")
	if _, _, err := Authenticate(t.Context(), &restored, c.token(forAPI)); err != nil {
		t.Error(err)
	}
}

func TestAuthenticate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		lagging := *c
		text := c.token(forAPI)
		if _, _, err := Authenticate(t.Context(), &lagging, text); !errdefs.IsUnavailable(err) {
			t.Errorf("a lagging manager returned %v", err)
		}
		unsigned := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + strings.Split(text, ".")[1] + "."
		for _, bad := range []string{"a.b.c", unsigned, newCluster(t).token(forAPI)} {
			if _, _, err := Authenticate(t.Context(), c, bad); !errdefs.IsUnauthorized(err) {
				t.Errorf("%s: got %v", bad, err)
			}
		}
		p, recheck, err := Authenticate(t.Context(), c, text)
		if err != nil || recheck() != nil || p.User != "system:serviceaccount:shop:app" || p.CredentialID != "t1" {
			t.Fatalf("got %+v, %v", p, err)
		}
		c.endPod()
		if recheck() == nil {
			t.Error("an open request outlives its pod")
		}
	})
}
