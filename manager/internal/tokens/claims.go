// Package tokens issues and verifies the service account tokens of pods. See DESIGN.md.
package tokens

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/kube/kuberbac"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// issuer is also the audience of the tokens for the Kubernetes API.
const issuer = "https://kubernetes.default.svc." + kubename.Domain

// claims are the claims of Kubernetes' tokens, and two of our own.
type claims struct {
	jwt.Claims

	Owner  owner  `json:"kubernetes.io"`
	TaskID string `json:"muster/task"`
	// Index is the log index of the state that the token was issued from.
	Index uint64 `json:"muster/index"`
}

type owner struct {
	Namespace string `json:"namespace"`
	Account   object `json:"serviceaccount"`
	Pod       object `json:"pod"`
	Node      object `json:"node"`
}

type object struct {
	Name string `json:"name"`
	UID  string `json:"uid,omitempty"`
}

// newClaims describes a task's token. If the account does not exist yet, the token has no account UID, and becomes
// valid with the account's creation.
func newClaims(st *state.State, t *clusterpb.Task, want *clusterpb.TokenSpec, now time.Time) (claims, error) {
	svc, _ := st.Service(t.GetServiceId())
	n, _ := st.Node(t.GetNodeId())
	namespace, account := stack.Of(svc.GetSpec()), t.GetSpec().GetServiceAccount()
	podName, errName := spec.ExpandText(account.GetPodName(), t, n)
	podUID, errUID := spec.ExpandText(account.GetPodUid(), t, n)
	return claims{
		Claims: jwt.Claims{
			ID: id.New(), Issuer: issuer, Subject: kuberbac.Account{Namespace: namespace, Name: account.GetName()}.String(),
			Audience: jwt.Audience{cmp.Or(want.GetAudience(), issuer)},
			IssuedAt: jwt.NewNumericDate(now), NotBefore: jwt.NewNumericDate(now),
			Expiry: new(jwt.NumericDate(now.Unix() + want.GetExpirationSeconds())),
		},
		Owner: owner{
			Namespace: namespace, Account: object{account.GetName(), accountUID(st, namespace, account.GetName())},
			Pod: object{podName, podUID}, Node: object{Name: n.GetDescription().GetHostname()},
		},
		TaskID: t.GetId(), Index: st.Index,
	}, cmp.Or(errName, errUID)
}

// checkOwner returns an error if the token's pod or account is gone.
func (c claims) checkOwner(st *state.State) error {
	if t, ok := st.Task(c.TaskID); !ok || lifecycle.Ended(t.GetStatus().GetState()) {
		return invalid("pod %s has ended", c.Owner.Pod.Name)
	}
	switch account, uid := c.Owner.Account, accountUID(st, c.Owner.Namespace, c.Owner.Account.Name); {
	case uid == "":
		return invalid("serviceaccount %q not found", account.Name)
	case account.UID != "" && account.UID != uid:
		return invalid("serviceaccount %q was deleted and created again", account.Name)
	}
	return nil
}

// accountUID returns the UID of a ServiceAccount, or "" if it does not exist. The account "default" needs no document.
func accountUID(st *state.State, namespace, name string) string {
	if uid := storedUID(st, namespace, "serviceaccounts", name); uid != "" || name != "default" {
		return uid
	}
	namespaceUID := cmp.Or(storedUID(st, namespace, "namespaces", namespace), kubename.DerivedUID("namespaces", namespace))
	return kubename.DerivedUID("serviceaccounts", namespaceUID)
}

func storedUID(st *state.State, namespace, resource, name string) string {
	d, _ := state.Document(st, state.DocumentID(namespace, &clusterpb.Document{Resource: resource, Name: name}))
	var stored struct {
		Metadata object `json:"metadata"`
	}
	if json.Unmarshal(d.GetContent(), &stored) != nil {
		return ""
	}
	return stored.Metadata.UID
}

func invalid(format string, args ...any) error {
	return errdefs.ErrUnauthenticated.WithMessage("invalid service account token: " + fmt.Sprintf(format, args...))
}
