package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/muster/muster/internal/volume/doubt"
	"github.com/muster/muster/internal/volume/mark"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/rank"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/manager/internal/volume/repository"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

// inspectTimeout limits the search for a volume's files.
const inspectTimeout = 10 * time.Second

// choice has the backups that a user must choose from, safest first.
type choice []*controlpb.StartRestoreResponse_Candidate

// directory has the facts that only a volume's node has. They are zero for a lost volume.
type directory struct {
	snapshots []*nodepb.VolumeSnapshot
	hasFiles  bool
	// inspected is true if the volume's nodes have listed their snapshots.
	inspected bool
}

// inspectedCatalog is [Restorer.catalogFor], with the volume's directory if the request has no ID.
func (s *Restorer) inspectedCatalog(ctx context.Context, st *state.State, r *controlpb.StartRestoreRequest) (catalog, error) {
	c, err := s.catalogFor(ctx, st, r)
	if isCurrent := r.GetForeign() == nil && r.GetBefore() == nil; err != nil || r.GetBackup() != "" || !isCurrent {
		return c, err
	}
	name, volumes := r.GetName(), &volumeapi.Server{Store: s.cfg.Store, Node: s.cfg.Node}
	found, _ := volumes.ListVolumeSnapshots(ctx, &nodepb.ListVolumeSnapshotsRequest{Name: name}) // a removed volume has none
	l := c[name]
	l.snapshots, l.hasFiles = found.GetSnapshots(), s.hasUnsavedFiles(ctx, st, c, name)
	view, _ := volumes.GetVolume(ctx, &controlpb.GetVolumeRequest{Name: name})
	l.inspected = rank.IsInspected(view.GetVolume(), found)
	c[name] = l
	return c, nil
}

// hasUnsavedFiles reports whether a volume's newest backup is empty, although a connected node has files in the volume.
// A node that does not respond, or runs an earlier release, may have some.
func (s *Restorer) hasUnsavedFiles(ctx context.Context, st *state.State, c catalog, name string) bool {
	if set, _ := c.newest(name); set == nil || !rank.IsEmpty(set[name]) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	up, _ := holders(st, name)
	return slices.ContainsFunc(up, func(n *clusterpb.Node) bool {
		conn, err := s.cfg.Node(n.GetId(), n.GetDescription().GetControlAddr())
		if err != nil {
			return true
		}
		defer conn.Close()
		resp, err := nodepb.NewVolumeDataServiceClient(conn).GetLastWrite(ctx, &nodepb.GetLastWriteRequest{Name: name})
		return err != nil || !resp.GetEmpty()
	})
}

func (c catalog) repositories() map[string]rank.Repository {
	all := make(map[string]rank.Repository)
	for name, l := range c {
		all[name] = rank.Repository{Backups: l.backups, Others: l.others}
	}
	return all
}

// withSettings returns the repositories with the state's facts about their volumes.
func (c catalog) withSettings(st *state.State) map[string]rank.Repository {
	all, policies := c.repositories(), state.VolumeProtections(st)
	for member, r := range all {
		set := c[member].backupSet(st, member)
		r.CreatedAt, r.AllowShrink = repository.CreationTimes(set), policies[member].GetAllowShrink()
		if series := set.GetSeries(); c[member].foreign != nil && len(series) > 0 {
			r.AllowShrink = series[len(series)-1].GetLabels()[policy.ShrinkLabel] == "allow"
		}
		all[member] = r
	}
	return all
}

// ranking ranks the backups of a volume.
func (c catalog) ranking(st *state.State, name string, now time.Time) rank.Ranking {
	return rank.Copies(rank.Input{
		Name: name, Repositories: c.withSettings(st), View: &controlpb.VolumeView{Volume: volumeapi.Named(st, name)},
		Snapshots: c[name].snapshots, Inspected: c[name].inspected, HasFiles: c[name].hasFiles, BackupsOnly: true, Now: now,
	})
}

// choice returns nil unless a volume's newest capture is doubtful.
func (c catalog) choice(st *state.State, name string, now time.Time) (candidates choice) {
	r := c.ranking(st, name, now)
	for _, b := range r.Candidates {
		status := b.Verdict()
		if b.Series != r.Doubtful.Series {
			status += ", but is of an earlier copy or a removed volume"
		}
		size := units.HumanSizeWithPrecision(float64(b.SizeBytes), 3)
		line := fmt.Sprintf("backup %.8s of %s, which %s (%s)", b.ID, b.At.Format(time.RFC3339), status, size)
		candidates = append(candidates, &controlpb.StartRestoreResponse_Candidate{BackupId: b.ID, Text: line})
	}
	return candidates
}

// describe returns one line with the command that completes a request for each candidate.
func (c choice) describe(r *controlpb.StartRestoreRequest) string {
	var flags string
	if r.GetForce() {
		flags += " --yes"
	}
	if r.GetNode() != "" {
		flags += " --node " + r.GetNode()
	}
	if r.GetNewName() != "" {
		flags += " --to " + r.GetNewName()
	}
	var options []string
	for _, b := range c {
		options = append(options, fmt.Sprintf("%q for %s", doubt.Command(r.GetName(), b.GetBackupId())+flags, b.GetText()))
	}
	return "the newest backup is doubtful, so name one: run " + strings.Join(options, "; or ")
}

// verdict describes the result of a backup's tests, or its lack of files. It returns "" if there is neither.
func verdict(b *nodepb.RepositoryBackup) string {
	switch {
	case mark.Find(b, mark.Failed) != nil:
		return "failed its test"
	case mark.Find(b, mark.Passed, mark.Held) != nil:
		return "passed its test"
	case rank.IsEmpty(b):
		return "empty"
	}
	return ""
}

// failedTest returns a note if a restore uses a backup that has failed its test.
func (c catalog) failedTest(name string) []string {
	if set, _ := c.newest(name); mark.Find(set[name], mark.Failed) == nil {
		return nil
	}
	return []string{"this backup failed its test"}
}

// recordedDoubt returns a note if the state's last backup is doubtful, for a repository that cannot be read.
func recordedDoubt(st *state.State, name string, now time.Time) string {
	set, _ := state.BackupSet(st, name)
	for _, c := range state.VolumeCopies(st, name) {
		recorded := map[string]rank.Repository{name: repository.Recorded(st, set, state.BackupSeriesOf(set, c))}
		if rank.Copies(rank.Input{Name: name, Repositories: recorded, Now: now}).Doubtful != nil {
			return `the last recorded backup is doubtful: "muster backup restore --status" shows the candidates`
		}
	}
	return ""
}
