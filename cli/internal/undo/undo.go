// Package undo prints the commands that bring back the data that a command has replaced, and warns beforehand if that data
// cannot be kept. It only reports: the nodes keep the data, whichever client replaces it.
package undo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/permit"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/volume/replaced"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/proto/volume"
)

// Guide records the copies of volumes before a command changes them. Its queries ignore errors, because the command's own
// request reports them. A nil Guide prints nothing.
type Guide struct {
	env   *command.Env
	names []string
	views map[string]*controlpb.VolumeView

	// writes is true if the command writes the volumes on a node. node is empty for their only node.
	writes bool
	node   string
	// earlier are the IDs of the snapshots of earlier restores.
	earlier []string
	// warning is set if the node cannot keep the replaced data.
	warning string
	// mismatch is set if other releases or secrets ran on the snapshot that the command restores.
	mismatch string
}

// ForChoice returns the guide of a command that only selects another copy of volumes.
func ForChoice(ctx context.Context, env *command.Env, names ...string) *Guide {
	g := &Guide{env: env, names: names, views: make(map[string]*controlpb.VolumeView)}
	for _, name := range names {
		g.views[name] = g.view(ctx, name)
	}
	return g
}

// ForWrite returns the guide of a command that writes need bytes to volumes on a node, whose hostname or ID may be empty.
func ForWrite(ctx context.Context, env *command.Env, node string, need int64, names ...string) *Guide {
	g := ForChoice(ctx, env, names...)
	g.writes, g.node = true, node
	need += g.stagingGrowth(need)
	for _, name := range names {
		list := listSnapshots(ctx, env, name, node)
		for _, s := range list.GetReplaced() {
			g.earlier = append(g.earlier, s.GetId())
		}
		holder := g.holder(name)
		hasOldData := volume.HasData(holder.GetVolume()) || g.views[name] == nil
		if list == nil || len(list.GetUnreachable()) > 0 || !hasOldData {
			continue
		}
		switch spare, keeps := list.GetSpareBytes()[holder.GetNodeId()]; {
		case !keeps:
			g.warning = fmt.Sprintf("the restore of %s cannot be undone: its node or the leader has an older release", strings.Join(names, ", "))
		case spare < need:
			g.warning = fmt.Sprintf("there is no room to keep the replaced data of %s for a day: the node has %s to spare, and the restore needs %s; "+
				"it may be impossible to undo this restore or earlier ones", strings.Join(names, ", "), human.Size(max(spare, 0)), human.Size(need))
		}
	}
	return g
}

// stagingGrowth estimates the bytes that the next backup adds to the staging copies, which displace replaced data too.
func (g *Guide) stagingGrowth(restored int64) int64 {
	var staged int64
	scheduled := false
	for _, v := range g.views {
		staged += v.GetBackup().GetLastSuccess().GetSizeBytes()
		scheduled = scheduled || v.GetProtection().GetBackupSchedule() != ""
	}
	if !scheduled {
		return 0
	}
	return max(restored-staged, 0)
}

// ForBackup is [ForWrite] for the result of a restore's dry run.
func ForBackup(ctx context.Context, env *command.Env, plan []*controlpb.RestoreView) *Guide {
	var (
		names []string
		node  string
		need  int64
	)
	for _, v := range plan {
		names = append(names, v.GetName())
		node = v.GetRestore().GetNodeId()
		need += v.GetRestore().GetDiskBytes()
	}
	return ForWrite(ctx, env, node, need, names...)
}

// ForSnapshot is [ForWrite] for the restore of a snapshot in place.
func ForSnapshot(ctx context.Context, env *command.Env, node, snapshotID string, names ...string) *Guide {
	var (
		need       int64
		mismatches []string
	)
	for _, name := range names {
		list := listSnapshots(ctx, env, name, node)
		for _, s := range slices.Concat(list.GetSnapshots(), list.GetReplaced()) {
			if s.GetId() == snapshotID {
				need += replaced.RestoreBytes(s)
				mismatches = append(mismatches, s.GetMismatch())
			}
		}
	}
	g := ForWrite(ctx, env, node, need, names...)
	g.mismatch = cmp.Or(mismatches...)
	return g
}

// Warn prints the warning, if any. A command calls it before its own prompt.
func (g *Guide) Warn() {
	if g != nil && g.mismatch != "" {
		g.env.Warn(command.Printable(g.mismatch))
		g.mismatch = "" // a later warning about the space must not repeat it
	}
	if g != nil && g.warning != "" {
		g.env.Warn(command.Printable(g.warning))
	}
}

// Confirm is [Guide.Warn] for a command that has no prompt of its own. On a terminal, the user must accept the warning.
func (g *Guide) Confirm(ctx context.Context) error {
	if g == nil || g.warning == "" {
		return nil
	}
	g.Warn()
	if g.env.AtTerminal() && !g.env.Confirmed(ctx, "Continue?") {
		return errors.New("not confirmed: nothing was changed")
	}
	return nil
}

// ConfirmMove is [Guide.Confirm] for a move, which leaves replaced data behind.
func ConfirmMove(ctx context.Context, env *command.Env, names ...string) error {
	g := &Guide{env: env}
	for _, name := range names {
		for _, s := range listSnapshots(ctx, env, name, "").GetReplaced() {
			if !volume.Superseded(g.view(ctx, name).GetVolume(), s.GetNodeId()) {
				g.warning = fmt.Sprintf("the move deletes snapshot %s of volume %s, so the restore of %s can no longer be undone",
					s.GetName(), name, s.GetCreatedAt().AsTime().Format(time.RFC3339))
			}
		}
	}
	if g.warning == "" {
		return nil
	}
	for _, name := range names {
		if err := permit.Check(ctx, env, access.MoveVolume, name); err != nil {
			return err
		}
	}
	return g.Confirm(ctx)
}

// Print prints the commands that undo the changes since the guide was created.
func (g *Guide) Print(ctx context.Context) {
	if g == nil {
		return
	}
	after := ForChoice(ctx, g.env, g.names...)
	g.printChoices(func(name, nodeID string) bool {
		return slices.ContainsFunc(after.views[name].GetVolume().GetCopies(), func(c *clusterpb.VolumeCopy) bool {
			return c.GetNodeId() == nodeID && c.GetSuperseded() && !c.GetMissing() && !c.GetRedundant()
		})
	})
	if !g.writes {
		return
	}
	for _, name := range g.names {
		list := listSnapshots(ctx, g.env, name, g.node)
		for _, s := range list.GetReplaced() {
			if slices.Contains(g.earlier, s.GetId()) {
				continue
			}
			g.earlier = append(g.earlier, s.GetId())
			if g.warning == "" && list.GetSpareBytes()[s.GetNodeId()] < 0 { // the size of a piped archive is not known in advance
				g.warning = fmt.Sprintf("there is no room to keep the replaced data of %s for a day", strings.Join(s.GetGroup(), ", "))
				g.Warn()
			}
			g.printSnapshot(s, "until "+replaced.Expiry(s).Format(time.RFC3339), len(after.views[name].GetHolders()) > 1)
		}
	}
}

// PrintPending is [Guide.Print] for a restore or a failover that has only started.
func (g *Guide) PrintPending(restoreID string) {
	if g == nil {
		return
	}
	g.printChoices(func(_, nodeID string) bool { return nodeID != g.node })
	if !g.writes {
		return
	}
	for _, name := range g.names {
		if h := g.holder(name); volume.HasData(h.GetVolume()) {
			s := &nodepb.VolumeSnapshot{Name: replaced.Name(restoreID), Volume: name, Group: g.names, Hostname: h.GetHostname()}
			g.printSnapshot(s, "for a day", len(g.views[name].GetHolders()) > 1)
			return
		}
	}
}

func (g *Guide) printSnapshot(s *nodepb.VolumeSnapshot, period string, needsNode bool) {
	if g.warning != "" {
		period = "only if the node can keep it"
	}
	options := ""
	if needsNode {
		options = "--node " + s.GetHostname() + " "
	}
	text := fmt.Sprintf("The replaced data of %s is kept %s. To bring it back, run:", strings.Join(s.GetGroup(), ", "), period)
	restore := "backup restore"
	if g.views[s.GetVolume()] == nil { // that command needs a manager
		restore = "volume snapshot restore"
	}
	g.advise(text, fmt.Sprintf("muster %s %s%s %s", restore, options, s.GetVolume(), s.GetName()))
}

// printChoices prints a command for each node whose copies were current, and are now superseded.
func (g *Guide) printChoices(isSuperseded func(name, nodeID string) bool) {
	byHost := make(map[string][]string)
	for _, name := range g.names {
		for _, h := range g.views[name].GetHolders() {
			wasCurrent := volume.HasData(h.GetVolume()) && !volume.Superseded(g.views[name].GetVolume(), h.GetNodeId())
			if wasCurrent && isSuperseded(name, h.GetNodeId()) {
				byHost[h.GetHostname()] = append(byHost[h.GetHostname()], name)
			}
		}
	}
	for _, host := range slices.Sorted(maps.Keys(byHost)) {
		text := fmt.Sprintf("The earlier data of %s is kept on node %s. To bring it back while that node is up, run:", strings.Join(byHost[host], ", "), host)
		g.advise(text, fmt.Sprintf("muster volume choose --node %s %s", host, strings.Join(byHost[host], " ")))
	}
}

func (g *Guide) advise(text, line string) {
	fmt.Fprintf(g.env.Err, "%s\n  %s\n", command.Printable(text), command.Printable(line))
}

// holder returns the copy of a volume that the command overwrites, or nil.
func (g *Guide) holder(name string) *controlpb.VolumeHolder {
	for _, h := range g.views[name].GetHolders() {
		if g.node == h.GetHostname() || strings.HasPrefix(h.GetNodeId(), g.node) {
			return h
		}
	}
	return nil
}

// view returns nil outside a cluster, on a worker, and for a volume that does not exist.
func (g *Guide) view(ctx context.Context, name string) *controlpb.VolumeView {
	volumes, err := command.Client(g.env, controlpb.NewVolumeServiceClient)()
	if err != nil {
		return nil
	}
	resp, _ := volumes.GetVolume(ctx, &controlpb.GetVolumeRequest{Name: name})
	return resp.GetVolume()
}

// listSnapshots queries the managers, or the node itself if it is a worker or is not in a cluster. It returns nil after an
// error.
func listSnapshots(ctx context.Context, env *command.Env, name, node string) *nodepb.ListVolumeSnapshotsResponse {
	conn, err := env.Control()
	if err != nil {
		return nil
	}
	r := &nodepb.ListVolumeSnapshotsRequest{Name: name, Node: node}
	resp, err := controlpb.NewVolumeServiceClient(conn).ListVolumeSnapshots(ctx, r)
	if node == "" && (call.IsNoCluster(err) || call.IsOnWorker(err)) {
		resp, _ = standalonepb.NewStorageServiceClient(conn).ListVolumeSnapshots(ctx, r)
	}
	return resp
}
