package rpcerror

import (
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/proto/call"
)

// oldImageError matches the error for an image that cannot be resolved. An old manager may have forwarded it from a
// newer leader, so the pattern covers both the old and the new wording.
var oldImageError = lazyregexp.New(`image "([^"]+)": (no node (holds|has) it|only worker )`)

// oldNameError matches the error for a name that another object has.
var oldNameError = lazyregexp.New(`an? (\w+) named "([^"]*)" exists already`)

// reasonFromText infers the reason of a status that has no ErrorInfo. Daemons up to release 08fe4ff7 send no ErrorInfo,
// and drop the ErrorInfo from the errors that they forward. A user's text in the message can cause a false match, so do
// not extend this function to errors that were introduced after that release.
func reasonFromText(s *status.Status) (reason call.Reason, subject string) {
	is := func(code codes.Code, part string) bool {
		return s.Code() == code && strings.Contains(s.Message(), part)
	}
	switch {
	case is(codes.FailedPrecondition, "this node is in no cluster"):
		return call.ReasonNoCluster, ""
	case is(codes.FailedPrecondition, "this node is a worker"):
		return call.ReasonOnWorker, ""
	case is(codes.Unavailable, "the managers have no leader now: fewer than a majority of them can be reached, or they are electing one"):
		return call.ReasonNoLeader, ""
	case is(codes.FailedPrecondition, "this manager is locked"):
		return call.ReasonLocked, ""
	case is(codes.FailedPrecondition, "this manager has halted"):
		return call.ReasonHalted, ""
	case is(codes.Unimplemented, " does not exist in this daemon"), is(codes.PermissionDenied, " is for nobody"):
		return call.ReasonUnknownMethod, ""
	case is(codes.InvalidArgument, " was used already, for another request"):
		return call.ReasonRequestIDReused, ""
	}
	if m := oldImageError().FindStringSubmatch(s.Message()); m != nil {
		return call.ReasonImageUnresolved, m[1]
	}
	if m := oldNameError().FindStringSubmatch(s.Message()); m != nil && s.Code() == codes.AlreadyExists {
		return call.ReasonNameTaken, m[1] + " " + m[2]
	}
	return "", ""
}
