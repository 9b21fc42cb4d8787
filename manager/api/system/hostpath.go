package system

import (
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/hostdata"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	systempb "github.com/muster/muster/proto/system/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	maxHostPaths  = 1000
	maxPathLength = 4096
	// statTimeout limits the queries of all nodes together. A deploy waits for them, and a file server may hang.
	statTimeout        = 10 * time.Second
	maxConcurrentStats = 128
)

// FindHostPaths reports the paths that are missing on each node. A node that does not respond gets an error instead.
func (s *Server) FindHostPaths(ctx context.Context, r *systempb.FindHostPathsRequest) (*systempb.FindHostPathsResponse, error) {
	if len(r.GetPaths()) > maxHostPaths {
		return nil, errtext.Invalidf("%d host paths: the maximum is %d", len(r.GetPaths()), maxHostPaths)
	}
	for _, p := range r.GetPaths() {
		if !path.IsAbs(p) || path.Clean(p) != p || len(p) > maxPathLength {
			return nil, errtext.Invalidf("host path %s: use a clean absolute path of at most %d bytes", text.Quote(p), maxPathLength)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, statTimeout)
	defer cancel()
	st := s.Store.State()
	response := &systempb.FindHostPathsResponse{UsedBy: usersOf(st, r)}
	var g errgroup.Group
	g.SetLimit(maxConcurrentStats)
	for n := range st.Nodes() {
		result := &systempb.NodePaths{NodeId: n.GetId()}
		response.Nodes = append(response.Nodes, result)
		g.Go(func() error {
			err := s.callNode(ctx, n, func(ctx context.Context, disk systempb.DiskServiceClient) error {
				found, err := disk.StatHostPaths(ctx, &systempb.StatHostPathsRequest{Paths: r.GetPaths()})
				result.Missing = sanitized(found.GetMissing(), r.GetPaths())
				return err
			})
			if err != nil {
				result.Error = text.Clean(err.Error(), text.MaxObserved)
			}
			return nil
		})
	}
	return response, g.Wait()
}

// sanitized reduces a node's report to the requested paths and their parents.
func sanitized(reported []*systempb.MissingPath, requested []string) (missing []*systempb.MissingPath) {
	byPath := make(map[string]*systempb.MissingPath)
	for _, m := range reported {
		byPath[m.GetPath()] = m
	}
	for _, p := range requested {
		if m := byPath[p]; m != nil {
			missing = append(missing, &systempb.MissingPath{Path: p, EmptyParent: ifParent(m.GetEmptyParent(), p), Unmounted: ifParent(m.GetUnmounted(), p)})
		}
	}
	return missing
}

func ifParent(dir, child string) string {
	if !hostdata.Within(child, dir) {
		return ""
	}
	return dir
}

// usersOf returns FindHostPathsResponse.used_by. A mount of a top-level directory, such as /home, is not evidence
// about the paths below it.
func usersOf(st *state.State, r *systempb.FindHostPathsRequest) map[string]string {
	users := make(map[string]string)
	for _, b := range usedBinds(st, r.GetStack()) {
		source := b.GetSource()
		for _, p := range r.GetPaths() {
			if hostdata.Within(source, p) || hostdata.Within(p, source) && strings.Count(source, "/") > 1 {
				users[p] = b.GetService()
			}
		}
	}
	return users
}

// usedBinds returns the host directories that any task has written to, and those in the revisions of a stack.
func usedBinds(st *state.State, stack string) (all []*clusterpb.WrittenBind) {
	for n := range st.Nodes() {
		all = append(all, n.GetWrittenBinds()...)
	}
	record, _ := state.Stack(st, stack)
	for _, revision := range record.GetRevisions() {
		for _, svc := range revision.GetObjects().GetServices() {
			for _, m := range slices.DeleteFunc(pod.Mounts(svc.GetSpec().GetTask()), func(m *clusterpb.Mount) bool { return !hostdata.IsFixedDir(m) }) {
				all = append(all, &clusterpb.WrittenBind{Service: svc.GetSpec().GetName(), Source: path.Clean(m.GetBind().GetSource())})
			}
		}
	}
	return all
}
