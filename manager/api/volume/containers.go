package volume

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// containersTimeout limits the query of localViews.
const containersTimeout = 2 * time.Second

// dialer opens a connection to the control port of a node.
type dialer = func(id, addr string) (*grpc.ClientConn, error)

// localViews returns a volume as each of the nodes sees it. An entry is nil if its node does not respond. Each node
// protects its containers' volumes anyway, so the result serves only to report a conflict early.
func localViews(ctx context.Context, dial dialer, nodes []*clusterpb.Node, name string) []*standalonepb.LocalVolume {
	ctx, cancel := context.WithTimeout(ctx, containersTimeout)
	defer cancel()
	views := make([]*standalonepb.LocalVolume, len(nodes))
	var queries sync.WaitGroup
	for i, n := range nodes {
		if dial == nil || !lifecycle.Connected(n) {
			continue
		}
		conn, err := dial(n.GetId(), n.GetDescription().GetControlAddr())
		if err != nil {
			continue
		}
		queries.Go(func() {
			defer conn.Close()
			r, _ := standalonepb.NewStorageServiceClient(conn).GetLocalVolume(ctx, &standalonepb.GetLocalVolumeRequest{Name: name})
			views[i] = r.GetVolume()
		})
	}
	queries.Wait()
	return views
}

// CheckContainers returns FailedPrecondition if a volume has only standalone copies, or if a standalone container
// references a copy that a removal would delete. It skips the nodes that do not respond. The error includes the
// container names only if the caller is root or an admin.
func CheckContainers(ctx context.Context, st *state.State, dial func(id, addr string) (*grpc.ClientConn, error), name string) error {
	holders := state.VolumeHolders(st, name)
	if v, _ := st.Volume(name); !onlyStandalone(holders, name) || len(volume.Missing(v)) > 0 {
		holders = slices.DeleteFunc(holders, func(n *clusterpb.Node) bool { return volume.On(n, name).GetStandalone() })
	}
	for i, v := range localViews(ctx, dial, holders, name) {
		if err := checkUnreferenced(v, name, holders[i], isAdmin(ctx, st)); err != nil {
			return err
		}
		if v.GetStandalone() {
			return errtext.Preconditionf("volume %s belongs to node %s, not to the cluster: only \"muster volume rm\" on that node removes it", name, lifecycle.NodeName(holders[i]))
		}
	}
	return nil
}

// checkSource rejects the move of a copy that a container references. Only an admin may move a standalone copy, because
// the move makes it a volume of the cluster.
func checkSource(ctx context.Context, st *state.State, dial dialer, name string) error {
	source, admin := state.SoleVolumeHolder(st, name), isAdmin(ctx, st)
	if source == nil {
		return nil // move.checkHolder reports the cause
	}
	v := localViews(ctx, dial, []*clusterpb.Node{source}, name)[0]
	if !admin && (v.GetStandalone() || volume.On(source, name).GetStandalone()) {
		return errtext.Preconditionf("volume %s belongs to node %s, not to the cluster: only an admin can move it", name, lifecycle.NodeName(source))
	}
	return checkUnreferenced(v, name, source, admin)
}

func checkUnreferenced(v *standalonepb.LocalVolume, name string, n *clusterpb.Node, admin bool) error {
	switch {
	case len(v.GetContainers()) == 0:
		return nil
	case !admin:
		return errtext.Preconditionf("volume %s is in use by a standalone container on node %s", name, lifecycle.NodeName(n))
	}
	return errtext.Preconditionf("volume %s is in use by container %s on node %s", name, containerNames(v.GetContainers()), lifecycle.NodeName(n))
}

func containerNames(names []string) string {
	return text.Clean(strings.Join(names, ", "), text.MaxObserved)
}

func isAdmin(ctx context.Context, st *state.State) bool {
	credential := call.From(ctx).CredentialID
	return credential == "" || access.IsAdmin(state.UsersOf(st).Owner(credential))
}

// onlyStandalone reports whether a volume has copies, and all of them are standalone.
func onlyStandalone(holders []*clusterpb.Node, name string) bool {
	return len(holders) > 0 && !slices.ContainsFunc(holders, func(n *clusterpb.Node) bool { return !volume.On(n, name).GetStandalone() })
}

// ContainerWarnings returns the warnings about standalone containers on the volumes that services write to: the
// containers that their tasks will wait for, and the containers' data that their tasks will not use.
func ContainerWarnings(ctx context.Context, st *state.State, dial func(id, addr string) (*grpc.ClientConn, error), services ...*clusterpb.Service) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, containersTimeout)
	defer cancel()
	var names []string
	for _, svc := range services {
		for t := range spec.NextTasks(svc, st.TasksOf(svc.GetId()), st.Nodes()) {
			names = append(names, spec.WritableVolumes(t, nil)...)
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		var queried []*clusterpb.Node
		record, _ := st.Volume(name)
		copies := state.VolumeCopies(st, name)
		warnings = append(warnings, separateCopyWarnings(st, name, copies)...)
		for _, n := range state.VolumeHolders(st, name) {
			current := len(copies) == 0 || slices.ContainsFunc(copies, func(c *clusterpb.VolumeCopy) bool { return c.GetNodeId() == n.GetId() })
			switch on := volume.On(n, name); {
			case current && !hasWriter(st, n, name):
				queried = append(queried, n)
			case !current && on.GetStandalone() && volume.HasData(on) && !volume.Superseded(record, n.GetId()):
				warnings = append(warnings, fmt.Sprintf(`tasks use volume %s on node %s, not the separate copy that containers wrote on node %s: `+
					`"muster volume choose --node %[3]s %[1]s" switches to that copy`, name, copies[0].GetHostname(), lifecycle.NodeName(n)))
			}
		}
		for i, v := range localViews(ctx, dial, queried, name) {
			if len(v.GetWriters()) > 0 {
				warnings = append(warnings, fmt.Sprintf(`container %s writes to volume %s on node %s: tasks wait until you run "muster compose down" or "muster stop" there`,
					containerNames(v.GetWriters()), name, lifecycle.NodeName(queried[i])))
			}
		}
	}
	return warnings
}

// maxNamedNodes limits how many nodes a warning names.
const maxNamedNodes = 5

// separateCopyWarnings warns if several standalone copies may have a volume's data. A constraint can select one of them,
// and the others are ignored from then on.
func separateCopyWarnings(st *state.State, name string, copies []*clusterpb.VolumeCopy) []string {
	var nodes []string
	for _, c := range copies {
		if n, _ := st.Node(c.GetNodeId()); volume.On(n, name).GetStandalone() {
			nodes = append(nodes, c.GetHostname())
		}
	}
	if len(nodes) < 2 {
		return nil
	}
	slices.Sort(nodes)
	return []string{fmt.Sprintf("containers wrote separate copies of volume %s on nodes %s: a task sees only the copy on its node", name, text.List(nodes, maxNamedNodes))}
}

// hasWriter reports whether a running task writes to a volume on a node. No container can own the volume then.
func hasWriter(st *state.State, n *clusterpb.Node, name string) bool {
	for t := range st.TasksOn(n.GetId()) {
		if t.GetStatus().GetState() == lifecycle.Running && slices.Contains(spec.WritableVolumes(t, n), name) {
			return true
		}
	}
	return false
}
