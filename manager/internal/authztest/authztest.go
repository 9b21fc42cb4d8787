// Package authztest lets the package that produces a message test that the message is still redacted. Redaction
// depends on the wording of some messages.
package authztest

import (
	"testing"

	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// Redact returns a message as a user with a scope receives it. The cluster is empty, so only the wording of the message
// shows which parts must be hidden.
func Redact(t *testing.T, message string) string {
	t.Helper()
	user := &clusterpb.User{Grants: []*clusterpb.Grant{{Role: access.Viewer, Stack: "shop"}}}
	response := &whypb.WhyResponse{Summary: message}
	if err := authz.NewScope(state.NewState(), user).Response(response); err != nil {
		t.Fatal(err)
	}
	return response.GetSummary()
}
