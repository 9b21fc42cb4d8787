package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/backupprogress"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/volume/mark"
	"github.com/muster/muster/internal/volume/rank"
	backuppb "github.com/muster/muster/proto/backup/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// repositoryOf converts the leader's list of backups. v is nil for a removed volume.
func repositoryOf(v *controlpb.VolumeView, backups []*backuppb.VolumeBackup) rank.Repository {
	r := rank.Repository{AllowShrink: v.GetProtection().GetAllowShrink(), CreatedAt: make(map[string]time.Time)}
	var current []*nodepb.RepositoryBackup
	for _, listed := range backups {
		b := listed.GetBackup()
		if mark.Find(b, mark.Failed) == nil && listed.GetTestFailedAt() != nil { // the leaders of early releases have no marks
			b.Marks = append(b.Marks, &nodepb.BackupMark{Kind: mark.Failed, At: listed.GetTestFailedAt()})
		}
		if mark.Find(b, mark.Passed, mark.Held) == nil && listed.GetTestPassedAt() != nil {
			b.Marks = append(b.Marks, &nodepb.BackupMark{Kind: mark.Passed, At: listed.GetTestPassedAt()})
		}
		switch {
		case listed.GetOtherCluster():
			r.Others = append(r.Others, b)
		case listed.GetFormer():
			r.Backups = append(r.Backups, b)
		default:
			current = append(current, b)
		}
	}
	for _, h := range rank.CurrentHolders(v) {
		for _, b := range current {
			if b.GetHostname() == h.GetHostname() {
				r.CreatedAt[b.GetSeries()] = h.GetVolume().GetCreatedAt().AsTime()
			}
		}
	}
	r.Backups = append(r.Backups, current...)
	return r
}

// rankCopies ranks a volume's copies.
func rankCopies(
	ctx context.Context, env *command.Env, name string, v *controlpb.VolumeView, backups []*backuppb.VolumeBackup, snapshots []*nodepb.VolumeSnapshot,
) rank.Ranking {
	in := rankInput(ctx, env, name, v, backups)
	in.Snapshots, in.Inspected = snapshots, v != nil && !rank.IsLost(v)
	return rank.Copies(in)
}

// rankInput returns the facts about a volume's backups, and about those of the other volumes in the newest capture.
func rankInput(ctx context.Context, env *command.Env, name string, v *controlpb.VolumeView, backups []*backuppb.VolumeBackup) rank.Input {
	all := map[string]rank.Repository{name: repositoryOf(v, backups)}
	newest, _ := rank.NewestCapture(all, name)
	for _, member := range newest[name].GetGroup() {
		if member == name {
			continue
		}
		view, err := getVolume(ctx, env, member)
		if err != nil && v != nil { // a removed volume is not restored with an existing one
			continue
		}
		if list, err := backupprogress.List(ctx, env, member); err == nil { // the leader's dry run reports the error
			all[member] = repositoryOf(view, list)
		}
	}
	return rank.Input{Name: name, Repositories: all, View: v, Now: env.Now()}
}

// listSnapshots returns a volume's snapshots. complete is false if the volume is lost, or if a node has not responded.
func listSnapshots(ctx context.Context, env *command.Env, v *controlpb.VolumeView) (_ []*nodepb.VolumeSnapshot, complete bool) {
	conn, _ := env.Control() // already connected
	found, _ := controlpb.NewVolumeServiceClient(conn).ListVolumeSnapshots(ctx, &nodepb.ListVolumeSnapshotsRequest{Name: nameOf(v)})
	return found.GetSnapshots(), rank.IsInspected(v, found)
}

func getVolume(ctx context.Context, env *command.Env, name string) (*controlpb.VolumeView, error) {
	volumes, err := command.Client(env, controlpb.NewVolumeServiceClient)()
	if err != nil {
		return nil, err
	}
	resp, err := volumes.GetVolume(ctx, &controlpb.GetVolumeRequest{Name: name})
	return resp.GetVolume(), err
}

func isNamed(c rank.Copy, ref string) bool { return c.Label == ref || strings.HasPrefix(c.ID, ref) }

// choose returns the copy that ref names, or else the best one.
func choose(r rank.Ranking, ref string) (rank.Copy, error) {
	switch {
	case ref != "":
		named := slices.DeleteFunc(slices.Clone(r.Copies), func(c rank.Copy) bool { return !isNamed(c, ref) })
		if len(named) != 1 {
			return rank.Copy{}, fmt.Errorf("%q matches %d copies", ref, len(named))
		}
		return named[0], nil
	case r.Best != nil:
		return *r.Best, nil
	case r.Doubtful == nil:
		return rank.Copy{}, errors.New("no copy is known to be sound")
	case r.Doubtful.Kind == rank.Standby:
		return rank.Copy{}, fmt.Errorf("the standby is the newest copy, but is doubtful (it %s)", r.Doubtful.Doubt)
	}
	safest := r.Candidates[0]
	return rank.Copy{}, fmt.Errorf("the newest %s is doubtful (it %s), and the safest is %s %s of %s, which %s",
		r.Doubtful.Kind, r.Doubtful.Doubt, safest.Kind, command.Printable(safest.Label), safest.At.Format(time.RFC3339), safest.Verdict())
}

func writeCopies(env *command.Env, name string, all []rank.Copy) error {
	fmt.Fprintf(env.Out, "Copies of volume %s:\n", command.Printable(name))
	table := render.Table{
		{Field: "Copy", Header: "COPY"},
		{Field: "Kind", Header: "KIND"},
		{Field: "Taken", Header: "TAKEN"},
		{Field: "Size", Header: "SIZE"},
		{Field: "Verdict", Header: "VERDICT"},
	}
	return table.Write(env.Out, "", noun.Each(func(c rank.Copy) render.Row {
		size := human.Size(c.SizeBytes)
		if c.Kind == rank.Standby {
			size = "-"
		}
		return render.Row{"Copy": c.Label, "Kind": string(c.Kind), "Taken": c.At.Format(time.RFC3339), "Size": size, "Verdict": c.Verdict()}
	})(all))
}

func nameOf(v *controlpb.VolumeView) string { return v.GetVolume().GetSpec().GetName() }
