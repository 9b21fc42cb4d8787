// Package catalog presents the networks and volumes of a node and of its cluster as one collection. The CLI and the
// Engine API share it. See DESIGN.md.
package catalog

import (
	"context"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/client/filter"
	"github.com/muster/muster/internal/api/offline"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
)

// noManager reports whether a call to the cluster failed because the node is a worker, or in no cluster.
func noManager(err error) bool { return call.IsOnWorker(err) || call.IsNoCluster(err) }

// noState reports whether a read failed because the node has no state of a cluster to show.
func noState(err error) bool { return noManager(err) || offline.Is(err) }

// inaccessible reports whether a call for the node's own objects failed because the caller is not allowed to manage
// them, or because the daemon does not support them. In both cases the caller sees only the cluster's objects.
func inaccessible(err error) bool {
	return errdefs.IsPermissionDenied(err) || errdefs.IsNotImplemented(err) || noManager(err)
}

// absent reports whether a lookup on the node found nothing that the caller can use.
func absent(err error) bool { return errdefs.IsNotFound(err) || inaccessible(err) }

// await polls until done returns true, the timeout passes or ctx is done.
func await(ctx context.Context, timeout time.Duration, done func(context.Context) bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for delays := wait.Exact(5*time.Millisecond, time.Second); !done(ctx); {
		if !wait.Sleep(ctx, delays.Next()) {
			return
		}
	}
}

// adapt converts filters for type V to filters for type T. The view function maps each T to a V.
func adapt[T, V any](filters []filter.Filter[V], view func(T) V) (out []filter.Filter[T]) {
	for _, f := range filters {
		match := func(values filter.Values, t T) bool { return f.Match(values, view(t)) }
		out = append(out, filter.Filter[T]{Key: f.Key, Begins: f.Begins, Check: f.Check, Match: match})
	}
	return out
}
