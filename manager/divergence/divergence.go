// Package divergence compares a manager's copy of the state with the other managers' copies. Each
// manager checks only itself, so a diverged leader is detected in the same way as a diverged follower.
package divergence

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	replicapb "github.com/muster/muster/proto/replica/v1"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/digest"
	"github.com/muster/muster/raftstore/state"
)

// queryTimeout limits a query to one manager.
const queryTimeout = 3 * time.Second

// Watcher checks one manager for divergence, and serves DigestService to the other managers.
type Watcher struct {
	replicapb.UnimplementedDigestServiceServer

	Store *raftstore.Store
	// Version is the muster version. Only managers with the same version are compared.
	Version string
	// Dial opens a connection to the control port of a node.
	Dial func(id, addr string) (*grpc.ClientConn, error)
	Log  *slog.Logger

	confirmed uint64                 // the last index at which all voters had the same state as this manager
	warning   atomic.Pointer[string] // nil while no manager differs
}

// ListDigests implements DigestService.
func (w *Watcher) ListDigests(context.Context, *replicapb.ListDigestsRequest) (*replicapb.ListDigestsResponse, error) {
	return &replicapb.ListDigestsResponse{Version: w.Version, Digests: w.Store.Digests.Digests()}, nil
}

// Warnings reports the managers that are still running although their state differs from this manager's state.
func (w *Watcher) Warnings() []string {
	if warning := w.warning.Load(); warning != nil {
		return []string{*warning}
	}
	return nil
}

// Run compares digests until this manager's state differs from the state of a majority of the managers. It then returns
// a description of the difference. It returns "" when ctx is done.
func (w *Watcher) Run(ctx context.Context) (finding string) {
	tick := time.NewTicker(digest.Period / 2)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ""
		case <-tick.C:
		}
		v := w.compare(ctx)
		if len(v.Differ) == 0 {
			w.warning.Store(nil)
			continue
		}
		finding = "its copy of the cluster's state differs from that of " + w.names(v.Differ)
		if v.Outvoted != 0 {
			return fmt.Sprintf("%s at log index %d", finding, v.Outvoted)
		}
		if w.warning.Swap(new(finding)) == nil {
			w.Log.ErrorContext(ctx, "other managers have a different copy of the state", "managers", w.names(v.Differ))
		}
	}
}

// compare queries the other voters, unless they have all confirmed the current state already.
func (w *Watcher) compare(ctx context.Context) digest.Verdict {
	now := w.Store.State()
	voters := slices.DeleteFunc(w.Store.Members(), func(m raftstore.Member) bool { return !m.Voter })
	if len(voters) < 2 || now.Index == w.confirmed {
		w.Store.Digests.Skip()
		return digest.Verdict{}
	}
	if err := w.Store.Digests.Update(now); err != nil {
		w.Log.ErrorContext(ctx, "failed to hash the state", "err", err)
	}
	own, others := w.Store.Digests.Digests(), make(map[string]digest.Set)
	complete := own[now.Index] != nil
	for _, m := range voters {
		if m.ID != w.Store.ID() {
			others[m.ID] = w.queryDigests(ctx, m)
			complete = complete && others[m.ID][now.Index] != nil
		}
	}
	v := digest.Judge(own, others, len(voters))
	if complete && len(v.Differ) == 0 {
		w.confirmed = now.Index
	}
	return v
}

// queryDigests returns a manager's digests, or nil if it does not respond or runs a different version.
func (w *Watcher) queryDigests(ctx context.Context, m raftstore.Member) digest.Set {
	conn, err := w.Dial(m.ID, m.Addr)
	if err != nil {
		return nil
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	r, err := replicapb.NewDigestServiceClient(conn).ListDigests(ctx, &replicapb.ListDigestsRequest{})
	if err != nil || r.GetVersion() != w.Version {
		return nil
	}
	return r.GetDigests()
}

func (w *Watcher) names(ids []string) string {
	var names []string
	for _, id := range ids {
		names = append(names, state.NodeName(w.Store.State(), id))
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}
