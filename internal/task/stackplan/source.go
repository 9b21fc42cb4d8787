package stackplan

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/protocopy"
	"github.com/muster/muster/internal/text"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// MaxSource limits the source of a revision, in bytes. Every manager has ten revisions of each stack in memory.
const MaxSource = 128 << 10

var credentialPattern = lazyregexp.New(`(?i)^[^=]*(pass(word|wd|phrase)?|pwd?|secret|token|key|credential|auth|salt|dsn)s?([^a-z=][^=]*)?=.|://[^/]*:[^/]*@`)

// LooksLikeCredential reports whether the name of a variable suggests a credential, or its value is a URL with a password.
func LooksLikeCredential(name, value string) bool {
	return credentialPattern().MatchString(name + "=" + value)
}

// Apply sends a deploy. It omits the source if that is too large. It omits the fields of later releases, newest
// first, if the managers are too old to accept them.
func Apply(ctx context.Context, stacks controlpb.StackServiceClient, r *controlpb.ApplyRequest) (*controlpb.ApplyResponse, error) {
	r = protocopy.Shallow(r)
	tooLarge := proto.Size(r.GetSource()) > MaxSource
	if tooLarge {
		r.Source = nil
	}
	response, err := stacks.Apply(ctx, r)
	if hasOrder := len(r.GetBuilds()) > 0 || r.GetOnRunningJob() != 0; hasOrder && text.IsUnknownField(err) {
		r.Builds, r.OnRunningJob = nil, 0
		response, err = stacks.Apply(ctx, r)
	}
	if r.GetInputs() != nil && text.IsUnknownField(err) {
		r.Inputs = nil
		response, err = stacks.Apply(ctx, r)
	}
	if r.GetSource() != nil && text.IsUnknownField(err) {
		r.Source = nil
		response, err = stacks.Apply(ctx, r)
	}
	if plan := response.GetPlan(); plan != nil && tooLarge {
		plan.Warnings = append(plan.Warnings, fmt.Sprintf(
			"the compose files and variables are larger than %d KiB, so the stack keeps no copy of them", MaxSource>>10))
	}
	return response, err
}
