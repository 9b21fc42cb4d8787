// Package offline lets commands for a node's own objects continue while the node is offline: it has had no contact with
// a leader for longer than an election takes. Only the daemon can measure that time. Without its help, each of a
// command's requests would have to time out.
package offline

import (
	"context"

	"google.golang.org/grpc/metadata"

	"github.com/muster/muster/proto/call"
)

const (
	// failFastKey is the metadata key of FailFast. Daemons of earlier releases ignore it.
	failFastKey = "muster-fail-fast"
	// The subjects distinguish Err and ErrSinceStart from the error of an election, after which the client retries.
	subject           = "offline node"
	subjectSinceStart = "restarted offline node"
)

// Err returns the form of [call.ErrNoLeader] that clients do not retry.
func Err() error { return call.WithSubject(call.ErrNoLeader(), call.ReasonNoLeader, subject) }

// ErrSinceStart is [Err] for a manager that has had no leader since it started. That manager has only its last
// snapshot, which may be much older than the outage.
func ErrSinceStart() error {
	return call.WithSubject(call.ErrNoLeader(), call.ReasonNoLeader, subjectSinceStart)
}

// Is reports whether err is [Err] or [ErrSinceStart].
func Is(err error) bool {
	return call.IsNoLeader(err) && (call.SubjectOf(err) == subject || call.SubjectOf(err) == subjectSinceStart)
}

// FailFast returns a context whose reads stop waiting for a leader once the node is offline. A manager then returns
// [Err], and a worker returns [call.ErrOnWorker]. It applies only to root's calls on the node's socket, and only to
// [call.Rule.Stale] methods.
func FailFast(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, failFastKey, "true")
}

// Requested reports whether the caller of the call that ctx serves has used [FailFast].
func Requested(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, failFastKey)) > 0
}
