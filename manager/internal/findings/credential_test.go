package findings

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestExpiringCredentials(t *testing.T) {
	now := time.Now()
	// token takes the days from now to the creation and to the expiry.
	token := func(id, description string, created, expires int) *clusterpb.Credential {
		return &clusterpb.Credential{
			Id: strings.Repeat(id, 64), Kind: clusterpb.Credential_KIND_TOKEN, Description: description,
			CreatedAt: timestamppb.New(now.AddDate(0, 0, created)), ExpiresAt: timestamppb.New(now.AddDate(0, 0, expires)),
		}
	}
	type tokens = []*clusterpb.Credential
	due := token("a", "ci", -27, 3)
	for name, tt := range map[string]struct {
		tokens   tokens
		disabled bool
		want     string
	}{
		"due":                 {tokens: tokens{due}, want: "token aaaaaaaaaaaa of user ci expires on"},
		"not due":             {tokens: tokens{token("a", "", -20, 10)}},
		"short-lived":         {tokens: tokens{token("a", "", -5, 1)}},
		"disabled":            {tokens: tokens{due}, disabled: true},
		"replaced early":      {tokens: tokens{due, token("b", "ci", -10, 20)}},
		"replaced when due":   {tokens: tokens{due, token("b", "new", -1, 29)}},
		"for another purpose": {tokens: tokens{due, token("b", "laptop", -10, 20)}, want: "expires on"},
		"expired":             {tokens: tokens{token("a", "", -31, -1)}, want: "expired on"},
		"abandoned":           {tokens: tokens{token("a", "", -40, -10)}},
	} {
		st := storetest.State(t, state.CreateCluster(&raftpb.CreateCluster{Id: "c"}),
			state.PutUser(&clusterpb.User{Name: "ci", Credentials: tt.tokens, Disabled: tt.disabled}))
		found := credentialFindings(st, now)
		if len(found) != min(len(tt.want), 1) || len(found) > 0 && !strings.Contains(found[0].GetCause(), tt.want) {
			t.Errorf("%s: got %v, want %q", name, found, tt.want)
		}
	}
}
