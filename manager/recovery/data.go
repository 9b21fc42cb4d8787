package recovery

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/dispatcher/plan"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/policy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

// maxDataLines limits each of the preview's lists of volumes and images.
const maxDataLines = 1000

const composeProjectLabel = "com.docker.compose.project"

// planData orders the restore of the volumes and images that only absent nodes have. See
// manager/internal/volume/restore/DESIGN.md. It must follow the cancellation of the state's own volume orders.
func (p *planner) planData() {
	if p.Own != nil {
		return
	}
	var record *clusterpb.DataRestore
	if p.runsTasks() {
		absent := p.absentNodes()
		volumes, images := p.planVolumes(absent), p.planImages(absent)
		if len(volumes) > 0 {
			p.add(state.PutVolumeRestores(volumes...))
		}
		if len(p.Preview.GetRestores()) > 0 || len(volumes) > 0 {
			record = &clusterpb.DataRestore{Origin: p.Origin, OriginKey: p.OriginKey, Images: images}
		}
	}
	if record != nil || p.state.Secrets().GetDataRestore() != nil {
		p.add(state.SetDataRestore(record))
	}
}

// absentNodes reports, by ID, whether a node does not respond or is removed.
func (p *planner) absentNodes() map[string]bool {
	absent := make(map[string]bool)
	for _, r := range p.Preview.GetNodes() {
		absent[r.GetNode().GetId()] = r.GetErr() != "" || r.GetRemoval() != ""
	}
	return absent
}

func addLine(lines *[]string, line string) {
	if len(*lines) < maxDataLines {
		*lines = append(*lines, line)
	}
}

// lostVolumes returns the volumes that neither this host nor a responding node has. The value identifies the group that
// a volume is restored with.
func (p *planner) lostVolumes(absent map[string]bool) map[string]string {
	lost, users := make(map[string]string), p.state.VolumeUsers()
	note := func(n *clusterpb.Node, names []string) {
		groups := state.VolumeGroups(p.state, n)
		for _, name := range names {
			lost[name] = cmp.Or(strings.Join(groups[name], " "), name)
			// The state has no standalone containers, so it cannot show which of their volumes belong together.
			v := volume.On(n, name)
			if project := v.GetSpec().GetLabels()[composeProjectLabel]; len(users[name]) == 0 && (project != "" || v.GetStandalone()) {
				lost[name] = n.GetId() + "/" + project
			}
		}
	}
	former, missing := make(map[string]*clusterpb.Node), make(map[string][]string) // by node ID
	for v := range p.state.Volumes() {
		if copies := volume.Missing(v); len(copies) > 0 {
			nodeID := copies[0].GetNodeId()
			n := cmp.Or(former[nodeID], &clusterpb.Node{Id: nodeID, Description: &clusterpb.NodeDescription{Hostname: copies[0].GetHostname()}})
			n.Volumes = append(n.Volumes, &clusterpb.NodeVolume{Spec: v.GetSpec()})
			former[nodeID], missing[nodeID] = n, append(missing[nodeID], v.GetId())
		}
	}
	for nodeID, n := range former {
		note(n, missing[nodeID])
	}
	for _, n := range p.nodesWhere(func(nodeID string) bool { return absent[nodeID] }) {
		if names := state.DataOn(p.state, n); len(names) > 0 {
			note(n, names)
		}
	}
	self := &clusterpb.Node{Volumes: p.Volumes}
	maps.DeleteFunc(lost, func(name, _ string) bool {
		return p.choices[name] != nil || slices.ContainsFunc(state.VolumeCopies(p.state, name), func(c *clusterpb.VolumeCopy) bool {
			return !c.GetMissing() && !absent[c.GetNodeId()] || volume.IsCopy(volume.On(self, name), c)
		})
	})
	return lost
}

// planVolumes returns a restore for each lost volume that may have a backup. The state cannot list the backups that are
// newer than itself, so a backup policy is sufficient.
func (p *planner) planVolumes(absent map[string]bool) (items []*raftpb.PutVolumeRestores_Item) {
	lost := p.lostVolumes(absent)
	if len(lost) == 0 {
		return nil
	}
	// A restore must name the record that it replaces.
	reverted, _ := p.state.Apply(p.state.Index+1, &raftpb.Command{ProposedAt: timestamppb.New(p.Now), Changes: []*raftpb.Change{state.CancelVolumeOrders()}})
	users, policies, ids := p.state.VolumeUsers(), state.VolumeProtections(p.state), make(map[string]string)
	for i, name := range slices.Sorted(maps.Keys(lost)) {
		v, _ := reverted.Volume(name)
		_, recorded := state.BackupSet(p.state, name)
		copies, line := state.VolumeCopies(p.state, name), volume.Describe(name, users[name])
		hasKey := len(p.state.Secrets().GetBackupKey()) > 0
		isCache := p.StartEmpty && policy.MayStartEmpty(policies[name]) && len(users[name]) > 0 && len(copies) == 1
		switch {
		case hasKey && isCache && !recorded: // its restore waits like any other, finds no backup, and lets it start empty
			addLine(&p.Preview.EmptyVolumes, line+p.conditions(name, copies[0], absent))
		case !hasKey || !recorded && policies[name].GetBackupSchedule() == "":
			addLine(&p.Preview.Unprotected, line+" has no backup")
			continue
		case len(copies) > 1:
			addLine(&p.Preview.Unprotected, fmt.Sprintf(`%s has %d separate copies: restore each with "muster backup restore --node NODE %s BACKUP"`, line, len(copies), name))
			continue
		default:
			addLine(&p.Preview.Restores, line+p.conditions(name, copies[0], absent))
			p.restored = append(p.restored, name)
		}
		if !volume.Restoring(v) {
			ids[lost[name]] = cmp.Or(ids[lost[name]], fmt.Sprintf("%019d%06d", p.Epoch, i))
			items = append(items, &raftpb.PutVolumeRestores_Item{Spec: &clusterpb.VolumeSpec{Name: name}, From: v.GetRestore(), To: &clusterpb.VolumeRestore{
				Id: ids[lost[name]], Phase: volume.RestorePending, Source: name, Automatic: true,
			}})
		}
	}
	return items
}

// conditions describes the nodes that delay the restore of a volume, and adds the unreachable ones to the preview.
func (p *planner) conditions(name string, c *clusterpb.VolumeCopy, absent map[string]bool) string {
	holder, _ := p.state.Node(c.GetNodeId())
	if c.GetMissing() {
		holder = nil
	}
	standby, _ := state.Standby(p.state, name)
	var clauses strings.Builder
	for _, n := range slices.Compact([]*clusterpb.Node{holder, standby}) {
		switch {
		case n == nil || p.removals[n.GetId()] != "":
		case !absent[n.GetId()]:
			fmt.Fprintf(&clauses, ", unless node %s has a standby", lifecycle.NodeName(n))
		default:
			fmt.Fprintf(&clauses, ", after node %s is removed", lifecycle.NodeName(n))
			if !slices.Contains(p.Preview.GetAwaitedNodes(), n.GetId()) {
				p.Preview.AwaitedNodes = append(p.Preview.AwaitedNodes, n.GetId())
			}
		}
	}
	if p.ownStandby(name) != nil {
		clauses.WriteString(", unless the standby on this host is used")
	}
	return clauses.String()
}

// planImages returns the images to restore, with their tags. Restoring an image replaces nothing, so it does not wait
// for the removal of a node.
func (p *planner) planImages(absent map[string]bool) (images []*clusterpb.NodeImage) {
	handled := make(map[string]bool) // by digest
	for _, n := range p.nodesWhere(func(nodeID string) bool { return !absent[nodeID] }) {
		for _, i := range n.GetImages() {
			handled[i.GetDigest()] = true
		}
	}
	for _, i := range slices.Concat(p.state.Secrets().GetDataRestore().GetImages(), plan.LocalImages(p.state)) {
		if handled[i.GetDigest()] {
			continue
		}
		handled[i.GetDigest()] = true
		line := fmt.Sprintf("image %s (for %s)", i.GetName(), text.List(plan.ImageUsers(p.state, i.GetDigest(), []string{i.GetName()}), 5))
		if len(p.state.Secrets().GetBackupKey()) == 0 {
			addLine(&p.Preview.Unprotected, line+" has no backup: build or load it again, unless a node or a registry has it")
			continue
		}
		if !state.ImageBackedUp(p.state, i.GetDigest()) {
			line += ", provided that it has a backup"
		}
		addLine(&p.Preview.Restores, line)
		images = append(images, namesOf(p.state, i)...)
	}
	return images
}

// namesOf returns the tags that resolve to an image, or else the image as a replica, whose name resolves nothing.
func namesOf(st *state.State, i *clusterpb.NodeImage) (names []*clusterpb.NodeImage) {
	for tag := range state.ImageTags(st) {
		if tag.GetImage().GetDigest() == i.GetDigest() {
			names = append(names, tag.GetImage())
		}
	}
	if len(names) == 0 {
		replica := proto.CloneOf(i)
		replica.TaggedAt = 0
		return append(names, replica)
	}
	return names
}
