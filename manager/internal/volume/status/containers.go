package status

import (
	"context"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/internal/volume/exposure"
	"github.com/muster/muster/internal/volume/policy"
	backuppb "github.com/muster/muster/proto/backup/v1"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	containerspb "github.com/muster/muster/proto/containers/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/page"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// Each node has nodeTimeout to list its containers, and up to maxQueries nodes are queried concurrently.
const (
	nodeTimeout = 10 * time.Second
	maxQueries  = 32
)

const composeProjectLabel = "com.docker.compose.project"

// containerBinds returns the rows of the host directories that standalone containers write to. The state has only the
// volumes of those containers, so it queries each node that is not down.
func (s *Server) containerBinds(ctx context.Context, nodes []*clusterpb.Node) []*backuppb.Exposure {
	nodes = slices.DeleteFunc(nodes, lifecycle.Down)
	rows := make([][]*backuppb.Exposure, len(nodes))
	var queries errgroup.Group
	queries.SetLimit(maxQueries)
	for i, n := range nodes {
		queries.Go(func() error {
			containers, err := s.containersOn(ctx, n)
			if rows[i] = bindRows(lifecycle.NodeName(n), containers); err != nil {
				rows[i] = append(rows[i], exposure.OfUnlistedNode(lifecycle.NodeName(n), err))
			}
			return nil
		})
	}
	_ = queries.Wait() // the rows have the errors
	return slices.Concat(rows...)
}

func (s *Server) containersOn(ctx context.Context, n *clusterpb.Node) ([]*containerspb.Container, error) {
	conn, err := s.Node(n.GetId(), n.GetDescription().GetControlAddr())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(call.To(ctx, n.GetId()), nodeTimeout)
	defer cancel()
	return page.All(func(token string) ([]*containerspb.Container, string, error) {
		r, err := containerspb.NewContainerServiceClient(conn).ListContainers(ctx, &containerspb.ListContainersRequest{PageToken: token})
		return r.GetContainers(), r.GetNextPageToken(), err
	})
}

// bindRows ignores a stopped container outside a Compose project, which is usually the remainder of a single command.
func bindRows(node string, containers []*containerspb.Container) (rows []*backuppb.Exposure) {
	users, needed := make(map[string][]string), make(map[string]bool) // by source
	for _, c := range containers {
		t := c.GetTask()
		isInUse := t.GetStatus().GetState() == lifecycle.Running || pod.Main(t.GetSpec()).GetLabels()[composeProjectLabel] != ""
		for _, source := range spec.WritableBinds(t.GetSpec()) {
			if c.GetStandalone() != nil && isInUse && exposure.MayHaveData(source) {
				users[source] = append(users[source], c.GetStandalone().GetName())
				needed[source] = needed[source] || !optsOut(pod.Main(t.GetSpec()).GetLabels())
			}
		}
	}
	for _, source := range slices.Sorted(maps.Keys(users)) {
		row := exposure.OfContainerBind(node, source, slices.Compact(slices.Sorted(slices.Values(users[source]))))
		if !needed[source] {
			row.Gaps, row.Unprotected = nil, false
		}
		rows = append(rows, row)
	}
	return rows
}

// optsOut reports whether the labels of a container or a service turn the backups of its bind mounts off.
func optsOut(labels map[string]string) bool { return policy.IsBackupOff(labels[policy.BackupLabel]) }

// exemptBinds ends the gaps of the bind mounts whose services have all opted out.
func exemptBinds(st *state.State, rows []*backuppb.Exposure) []*backuppb.Exposure {
	needsBackup := func(name string) bool {
		svc, _ := st.ServiceByName(name)
		return !optsOut(svc.GetSpec().GetLabels()) && !optsOut(pod.Main(svc.GetSpec().GetTask()).GetLabels())
	}
	for _, row := range rows {
		if row.GetKind() == exposure.KindBind && !slices.ContainsFunc(row.GetServices(), needsBackup) {
			row.Gaps, row.Unprotected = nil, false
		}
	}
	return rows
}
