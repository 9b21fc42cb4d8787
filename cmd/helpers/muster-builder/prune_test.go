package main

import (
	"context"
	"testing"

	controlapi "github.com/moby/buildkit/api/services/control"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// rejectingDaemon fails the check of a prune. Any other call panics.
type rejectingDaemon struct {
	standalonepb.BuildServiceClient
	code codes.Code
}

func (d rejectingDaemon) CheckBuildPrune(context.Context, *standalonepb.CheckBuildPruneRequest, ...grpc.CallOption) (*standalonepb.CheckBuildPruneResponse, error) {
	return nil, status.Error(d.code, "rejected")
}

func TestPruneNeedsTheDaemonsApproval(t *testing.T) {
	for _, code := range []codes.Code{codes.PermissionDenied, codes.Unimplemented} { // an older daemon has no such check
		if _, err := (node{builds: rejectingDaemon{code: code}}).prune(t.Context(), &controlapi.PruneRequest{}); status.Code(err) != code {
			t.Errorf("got %v, want %s", err, code)
		}
	}
}
