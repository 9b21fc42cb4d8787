// Package copies lists the copies of a volume's data, and selects the newest one. Findings, diagnoses and prompts share
// this list. See "Listing the copies" in manager/volumes/DESIGN.md.
package copies

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/volume/movekind"
	"github.com/muster/muster/internal/volume/rank"
	"github.com/muster/muster/manager/internal/volume/failover"
	"github.com/muster/muster/manager/internal/volume/repository"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

const (
	kindVolume     = controlpb.ListedCopy_KIND_VOLUME
	kindSuperseded = controlpb.ListedCopy_KIND_SUPERSEDED
	kindStandby    = controlpb.ListedCopy_KIND_STANDBY
	kindSnapshot   = controlpb.ListedCopy_KIND_SNAPSHOT
	kindBackup     = controlpb.ListedCopy_KIND_BACKUP
)

// List returns the copies of a volume, newest first. The state has no snapshots, so the caller supplies them, if any.
// If the volume has separate copies, none is marked as the newest, because they are not versions of each other.
func List(check failover.Checker, name string, snapshots []*nodepb.VolumeSnapshot) []*controlpb.ListedCopy {
	return ListWithWrites(check, name, snapshots, nil)
}

// ListWithWrites is like [List], with the times of the directories' last writes, by node ID.
func ListWithWrites(
	check failover.Checker, name string, snapshots []*nodepb.VolumeSnapshot, writes map[string]*timestamppb.Timestamp,
) []*controlpb.ListedCopy {
	return newLister(check, name, snapshots, writes).list
}

// newLister returns a lister with a complete list.
func newLister(check failover.Checker, name string, snapshots []*nodepb.VolumeSnapshot, writes map[string]*timestamppb.Timestamp) *lister {
	st := check.State
	l := &lister{Checker: check, name: name, writes: writes, snapshots: snapshots, candidates: state.VolumeCopies(st, name)}
	l.volume, _ = st.Volume(name)
	l.set, _ = state.BackupSet(st, name)
	for _, c := range l.candidates {
		l.addDirectory(c)
	}
	for _, c := range l.volume.GetCopies() {
		if c.GetSuperseded() && !c.GetMissing() && !c.GetRemoved() {
			l.addDirectory(c)
		}
	}
	l.addStandby()
	l.addSnapshots()
	l.addBackups()
	// The sort is stable, because a directory has at least the data of a capture from the same time.
	slices.SortStableFunc(l.list, func(a, b *controlpb.ListedCopy) int { return l.timeOf(b).Compare(l.timeOf(a)) })
	if i := slices.IndexFunc(l.list, isAvailable); i >= 0 && len(l.candidates) <= 1 {
		l.list[i].Newest = true
		l.list[i].Text += ", the newest available"
	}
	for _, c := range l.list {
		if c.GetObstacle() != "" {
			c.Text += ", but blocked (" + c.GetObstacle() + ")"
		}
		if size, known := l.sizes[c]; known {
			c.Text += " (" + formatSize(size) + ")"
		}
	}
	return l
}

func isAvailable(c *controlpb.ListedCopy) bool {
	return c.GetCommand() != "" || c.GetKind() == kindVolume && !c.GetUnreachable()
}

// Lost reports whether a volume has data, but only on nodes that are down, removed or no longer report it.
func Lost(st *state.State, name string) bool {
	candidates := state.VolumeCopies(st, name)
	return len(candidates) > 0 && !slices.ContainsFunc(candidates, func(c *clusterpb.VolumeCopy) bool {
		n, _ := st.Node(c.GetNodeId())
		return !c.GetMissing() && !lifecycle.Down(n)
	})
}

type lister struct {
	failover.Checker

	name       string
	volume     *clusterpb.Volume
	set        *clusterpb.BackupSet
	candidates []*clusterpb.VolumeCopy
	writes     map[string]*timestamppb.Timestamp
	snapshots  []*nodepb.VolumeSnapshot

	list  []*controlpb.ListedCopy
	sizes map[*controlpb.ListedCopy]int64
	// doubtful has the backups that may have damaged data.
	doubtful []*controlpb.ListedCopy
}

func formatSize(bytes int64) string { return units.HumanSizeWithPrecision(float64(bytes), 3) }

func (l *lister) setSize(c *controlpb.ListedCopy, bytes int64) {
	if l.sizes == nil {
		l.sizes = make(map[*controlpb.ListedCopy]int64)
	}
	l.sizes[c] = bytes
}

// ranking ranks the recorded backups of a series, which may be nil, and optionally the snapshots.
func (l *lister) ranking(series *clusterpb.BackupSeries, backupsOnly bool) rank.Ranking {
	return rank.Copies(rank.Input{
		Name: l.name, Repositories: map[string]rank.Repository{l.name: repository.Recorded(l.State, l.set, series)},
		Snapshots: l.snapshots, View: &controlpb.VolumeView{Volume: l.volume}, BackupsOnly: backupsOnly, Now: l.Now,
	})
}

// currentSeries returns nil unless the volume has one copy.
func (l *lister) currentSeries() *clusterpb.BackupSeries {
	if len(l.candidates) != 1 {
		return nil
	}
	return state.BackupSeriesOf(l.set, l.candidates[0])
}

// timeOf sorts a missing volume first. The time of its loss is not recorded, but its other copies were taken from it.
func (l *lister) timeOf(c *controlpb.ListedCopy) time.Time {
	if c.GetAt() == nil {
		return l.Now
	}
	return c.GetAt().AsTime()
}

func (l *lister) when(at *timestamppb.Timestamp) string {
	return fmt.Sprintf("%s (%s ago)", at.AsTime().Format(time.RFC3339), age(at, l.Now))
}

func age(at *timestamppb.Timestamp, now time.Time) time.Duration {
	return max(now.Sub(at.AsTime()), 0).Round(time.Second)
}

func (l *lister) addDirectory(c *clusterpb.VolumeCopy) {
	n, _ := l.State.Node(c.GetNodeId())
	listed := &controlpb.ListedCopy{Kind: kindVolume, Hostname: c.GetHostname(), Unreachable: c.GetMissing() || lifecycle.Down(n)}
	title, m := "volume", l.volume.GetMove()
	if c.GetSuperseded() {
		listed.Kind, title = kindSuperseded, "superseded copy"
	}
	var status string
	switch {
	case c.GetMissing():
		status = "missing"
	case !c.GetSuperseded() && lifecycle.Down(n):
		listed.At = n.GetStatus().GetSince()
		status = "in use until " + l.when(listed.GetAt())
	case !c.GetSuperseded() && len(l.candidates) == 1:
		listed.At, status = timestamppb.New(l.Now), "current"
		if at := l.writes[n.GetId()]; at != nil {
			status += ", last written at " + l.when(at)
		}
	case l.writes[n.GetId()] != nil:
		listed.At = l.writes[n.GetId()]
		status = "last written at " + l.when(listed.GetAt())
	case c.GetFenced() && movekind.RulesOf(m).Failover && m.GetPhase() == volume.Done && m.GetSource() == n.GetId():
		listed.At = m.GetStoppedAt()
		status = "in use until the failover at " + l.when(listed.GetAt())
	default:
		listed.At = l.lastWrite(c, n)
		status = "in use until at least " + l.when(listed.GetAt())
	}
	listed.Text = fmt.Sprintf("%s on node %s%s, %s", title, c.GetHostname(), downNote(n), status)
	if !listed.GetUnreachable() && (c.GetSuperseded() || len(l.candidates) > 1) {
		listed.Command = fmt.Sprintf("muster volume choose --node %s %s", c.GetHostname(), strings.Join(l.groupOn(n), " "))
	}
	l.list = append(l.list, listed)
}

// groupOn returns the volume and those that must be chosen with it. The reader may have no access to other stacks.
func (l *lister) groupOn(n *clusterpb.Node) []string {
	names, own := []string{l.name}, stack.Of(volume.On(n, l.name).GetSpec())
	for _, name := range state.VolumeGroups(l.State, n)[l.name] {
		if name != l.name && stack.Of(volume.On(n, name).GetSpec()) == own {
			names = append(names, name)
		}
	}
	return names
}

func downNote(n *clusterpb.Node) string {
	if lifecycle.Down(n) {
		return " (down)"
	}
	return ""
}

// lastWrite returns the last time at which a directory is known to have been in use. A node reports only when a writer
// last mounted it.
func (l *lister) lastWrite(c *clusterpb.VolumeCopy, n *clusterpb.Node) *timestamppb.Timestamp {
	times := []time.Time{c.GetUsedAt().AsTime(), state.BackupSeriesOf(l.set, c).GetStatus().GetLastSuccess().GetAt().AsTime()}
	for t := range l.State.TasksOn(n.GetId()) {
		switch status := t.GetStatus(); {
		case !slices.Contains(spec.WritableVolumes(t, n), l.name):
		case status.GetState() == lifecycle.Running && !lifecycle.Down(n):
			times = append(times, l.Now)
		default:
			times = append(times, pod.StatusAt(status, 0).GetFinishedAt().AsTime())
		}
	}
	last, made := slices.MaxFunc(times, time.Time.Compare), l.volume.GetChoice()
	if c.GetFenced() && made.GetFailover() && last.After(made.GetAt().AsTime()) { // a reboot mounts the copy again
		return made.GetAt()
	}
	return timestamppb.New(last)
}

func (l *lister) addStandby() {
	n, round := state.Standby(l.State, l.name)
	if round == nil {
		return
	}
	listed := &controlpb.ListedCopy{Kind: kindStandby, Hostname: lifecycle.NodeName(n), At: round.GetCapturedAt(), Unreachable: lifecycle.Down(n)}
	listed.Text = fmt.Sprintf("standby on node %s%s, from %s", listed.GetHostname(), downNote(n), l.when(listed.GetAt()))
	if !listed.GetUnreachable() {
		listed.Command, listed.Obstacle = "muster volume failover "+l.name, l.Obstacle(l.name)
	}
	l.list = append(l.list, listed)
}

// addSnapshots gives no command to a snapshot that may have damaged data.
func (l *lister) addSnapshots() {
	if len(l.snapshots) == 0 {
		return
	}
	ranked := l.ranking(l.currentSeries(), false).Copies
	for _, s := range l.snapshots {
		listed := l.addSnapshot(s)
		for _, c := range ranked {
			if c.ID == s.GetId() && c.Doubt.IsDamage() {
				listed.Text, listed.Command = listed.GetText()+", which "+string(c.Doubt), ""
			}
		}
	}
}

func (l *lister) addSnapshot(s *nodepb.VolumeSnapshot) *controlpb.ListedCopy {
	ref, restore := cmp.Or(s.GetName(), s.GetId()), "backup restore --node "+s.GetHostname()
	if volume.Superseded(l.volume, s.GetNodeId()) { // "backup restore --to" copies only backups
		restore = "volume snapshot restore --node " + s.GetHostname() + " --to NAME"
	}
	listed := &controlpb.ListedCopy{
		Kind: kindSnapshot, Hostname: s.GetHostname(), At: s.GetCreatedAt(),
		Text:    fmt.Sprintf("snapshot %s on node %s, from %s", ref, s.GetHostname(), l.when(s.GetCreatedAt())),
		Command: fmt.Sprintf("muster %s %s %s", restore, l.name, ref),
	}
	l.list = append(l.list, listed)
	l.setSize(listed, s.GetSizeBytes())
	return listed
}

// addBackups adds the last backup of the current copy, and the last one of another copy if that is newer. It omits the
// backups of a removed volume with the same name, which may have belonged to another team. A doubtful backup gets no
// command if there is a safer one.
func (l *lister) addBackups() {
	if len(l.candidates) > 1 {
		for _, c := range l.candidates {
			l.addSeparateBackups(c)
		}
		return
	}
	current := l.currentSeries()
	newest := current.GetStatus().GetLastSuccess()
	if listed := l.addLast(current, func(b *clusterpb.BackupAttempt, id string) *controlpb.ListedCopy { return l.addBackup(b, "", id) }); listed != nil {
		l.setSize(listed, newest.GetSizeBytes())
		l.addGroupDoubt(listed)
	}
	var other *clusterpb.BackupSeries
	for _, series := range l.set.GetSeries() {
		last := series.GetStatus().GetLastSuccess()
		owned := slices.ContainsFunc(slices.Concat(l.candidates, l.volume.GetCopies()), func(c *clusterpb.VolumeCopy) bool { return state.BackupSeriesOf(l.set, c) == series })
		owned = owned || l.volume != nil && last.GetAt().AsTime().After(l.volume.GetCreatedAt().AsTime())
		if owned && last.GetAt().AsTime().After(newest.GetAt().AsTime()) {
			newest, other = last, series
		}
	}
	l.addLast(other, func(b *clusterpb.BackupAttempt, _ string) *controlpb.ListedCopy {
		return l.addBackup(b, " of another copy", b.GetName())
	})
}

// addSeparateBackups adds the last backup of one of several separate copies, and a safer one if that is doubtful.
func (l *lister) addSeparateBackups(c *clusterpb.VolumeCopy) {
	series, target := state.BackupSeriesOf(l.set, c), c.GetHostname()
	if n, _ := l.State.Node(c.GetNodeId()); c.GetMissing() || lifecycle.Down(n) {
		target = "NODE"
	}
	l.addLast(series, func(b *clusterpb.BackupAttempt, id string) *controlpb.ListedCopy {
		note := " of the copy on node " + c.GetHostname()
		if id == "" || b.GetSizeBytes() > 0 { // a test's record has no size
			note += ", " + formatSize(b.GetSizeBytes())
		}
		listed := l.addBackup(b, note, "")
		listed.Command = fmt.Sprintf("muster backup restore --node %s %s %.8s", target, l.name, b.GetName())
		return listed
	})
}

// addLast adds and returns the last backup of a series, if any. If that is doubtful, it also adds the series' safest one.
// The id that add receives is empty for the last one.
func (l *lister) addLast(series *clusterpb.BackupSeries, add func(b *clusterpb.BackupAttempt, id string) *controlpb.ListedCopy) *controlpb.ListedCopy {
	last := series.GetStatus().GetLastSuccess()
	if last == nil {
		return nil
	}
	listed, r := add(last, ""), l.ranking(series, true)
	if r.Doubtful == nil || !r.Doubtful.Doubt.IsDamage() {
		return listed
	}
	listed.Text += ", which " + string(r.Doubtful.Doubt)
	l.doubtful = append(l.doubtful, listed)
	if safest := r.Candidates[0]; safest.ID != last.GetName() && safest.Series == series.GetId() {
		listed.Command = ""
		add(&clusterpb.BackupAttempt{Name: safest.ID, At: timestamppb.New(safest.At), SizeBytes: safest.SizeBytes}, safest.ID)
	}
	return listed
}

// addBackup adds a backup. Without an ID in the command, a restore selects the current copy's last complete capture.
func (l *lister) addBackup(b *clusterpb.BackupAttempt, note, id string) *controlpb.ListedCopy {
	listed := &controlpb.ListedCopy{
		Kind: kindBackup, At: b.GetAt(), Text: fmt.Sprintf("backup %.8s%s, from %s", b.GetName(), note, l.when(b.GetAt())),
		Command: strings.TrimSpace(fmt.Sprintf("muster backup restore %s %.8s", l.name, id)),
	}
	l.list = append(l.list, listed)
	return listed
}
