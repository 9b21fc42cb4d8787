package schedules

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"

	"github.com/muster/muster/internal/chunk"
	backuppb "github.com/muster/muster/proto/backup/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// keptBackups is the retention of the backup schedule.
const keptBackups = 2

// protection is the expected state of the database's settings and copies.
type protection struct {
	standby *host
	// pinned is the node that a constraint of db names.
	pinned    *host
	snapshots map[string]snapshot // by ID
	// backups is the last list of the backups of data, oldest first. logBackups has the IDs of those of wal, by capture.
	backups    []*nodepb.RepositoryBackup
	logBackups map[string]string
	// former has the IDs of the backups of replaced copies, which must not expire.
	former map[string]bool
	// verified is true if the copies on the nodes were read since the last repair, return of a host or change of the data.
	verified bool
	// survivor is the best copy that was left after the volume was emptied or lost.
	survivor listedCopy
	// emptied is true if a backup may have lost the rows since the last acceptance.
	emptied bool
	// failedOver is true after an automatic failover.
	failedOver bool
	// retired are the superseded copies on nodes that a failover has since returned to.
	retired []version
	names   int
}

type snapshot struct {
	host    *host
	version version
}

// listedCopy is a copy of the database that the API lists.
type listedCopy struct {
	kind    string
	version version
}

// checkCopies checks that all rows that no command has given up are in a listed copy.
func (o *operator) checkCopies() error {
	owed := map[version]string{o.db.current(): "are the current ones"}
	for _, h := range o.workers {
		if old := o.db.oldCopy(h); old != nil {
			owed[old.version] = "were left on " + h.Name
		}
	}
	for _, v := range o.data.retired {
		owed[v] = "were in a superseded copy"
	}
	owed[o.data.survivor.version] = "survived an accident in a " + o.data.survivor.kind
	copies, err := o.listCopies()
	if err != nil {
		return err
	}
	for v, why := range owed {
		if v != emptyVolume && !o.anyContains(copies, v) {
			err := violation(errRowsLost, "the rows up to %d %s, but the copies are %v", v, why, copies)
			if o.isKnown(err) {
				o.data.survivor = listedCopy{}
				continue
			}
			return err
		}
	}
	o.data.verified = true
	return nil
}

func (o *operator) anyContains(copies []listedCopy, v version) bool {
	return slices.ContainsFunc(copies, func(c listedCopy) bool { return o.db.contains(c.version, v) })
}

// giveUpCopiesOn accepts that a command or an accident has destroyed copies, including the snapshots on h.
func (o *operator) giveUpCopiesOn(h *host) {
	maps.DeleteFunc(o.data.snapshots, func(_ string, s snapshot) bool { return s.host == h })
	o.data.verified = false
	o.await(func() error {
		copies, err := o.listCopies()
		if err != nil {
			return err
		}
		o.data.retired = slices.DeleteFunc(o.data.retired, func(v version) bool { return !o.anyContains(copies, v) })
		o.data.survivor = listedCopy{}
		for _, c := range copies {
			if o.db.current() == emptyVolume && c.kind != "volume" && c.version > o.data.survivor.version {
				o.data.survivor = c
			}
		}
		return nil
	})
}

// listCopies returns the volume's copies on nodes, its standby, snapshots and backups. It reads a copy on a node unless
// a server has the copy open or the node is away. The content of a standby or a backup follows from its listed time,
// and is verified when it is restored.
func (o *operator) listCopies() (copies []listedCopy, _ error) {
	view, err := o.inspect("data")
	if err != nil {
		return nil, err
	}
	for _, holder := range view.GetHolders() {
		h, v := o.workers.named(holder.GetHostname()), emptyVolume
		switch old := o.db.oldCopy(h); {
		case h.isOnline() && !o.db.runsOn(h) && !o.data.verified:
			if v, err = o.readCopy(h, "", ""); err != nil {
				return nil, err
			}
		case old != nil:
			v = old.version
		case h == o.db.node():
			v = o.db.current()
		}
		copies = append(copies, listedCopy{"volume", v})
	}
	if !o.data.verified {
		err = o.listSnapshots()
	}
	if err := errors.Join(err, o.listBackups()); err != nil {
		return nil, violation(errRowsLost, "%v", err)
	}
	for _, s := range o.data.snapshots {
		copies = append(copies, listedCopy{"snapshot", s.version})
	}
	if at := view.GetStandby().GetRound().GetCapturedAt(); at != nil {
		for _, v := range o.db.between(at.AsTime(), at.AsTime()) {
			copies = append(copies, listedCopy{"standby", v})
		}
	}
	for _, b := range o.data.backups {
		for _, v := range o.versionsOf(b) {
			copies = append(copies, listedCopy{"backup", v})
		}
	}
	return copies, nil
}

func (o *operator) versionsOf(b *nodepb.RepositoryBackup) []version {
	return o.db.between(b.GetAt().AsTime(), b.GetAt().AsTime())
}

func (o *operator) inspect(name string) (*controlpb.VolumeView, error) {
	got, err := controlpb.NewVolumeServiceClient(o.api()).GetVolume(o.ctx, &controlpb.GetVolumeRequest{Name: name})
	if err != nil {
		return nil, violation(errRefused, "inspect volume %s: %v", name, err)
	}
	return got.GetVolume(), nil
}

// listSnapshots reads new snapshots, and checks that the known ones remain.
func (o *operator) listSnapshots() error {
	list, err := controlpb.NewVolumeServiceClient(o.api()).ListVolumeSnapshots(o.ctx, &nodepb.ListVolumeSnapshotsRequest{Name: "data"})
	if err != nil {
		return fmt.Errorf("list the snapshots: %w", err)
	}
	for id, s := range o.data.snapshots {
		if s.host.isOnline() && !slices.ContainsFunc(list.GetSnapshots(), func(s *nodepb.VolumeSnapshot) bool { return s.GetId() == id }) {
			return fmt.Errorf("snapshot %s on %s has disappeared", id, s.host.Name)
		}
	}
	for _, s := range list.GetSnapshots() {
		if _, known := o.data.snapshots[s.GetId()]; known {
			continue
		}
		h := o.workers.named(s.GetHostname())
		v, err := o.readCopy(h, "", s.GetId())
		if err != nil {
			return err
		}
		o.data.snapshots[s.GetId()] = snapshot{h, v}
	}
	return nil
}

// backupsOf returns the backups of a volume, oldest first.
func (o *operator) backupsOf(name string) (list []*nodepb.RepositoryBackup, _ error) {
	ctx, cancel := context.WithCancel(o.ctx)
	defer cancel()
	stream, err := backuppb.NewVolumeBackupServiceClient(o.api()).ListVolumeBackups(ctx, &backuppb.ListVolumeBackupsRequest{Name: name})
	for err == nil {
		var page *backuppb.ListVolumeBackupsResponse
		page, err = stream.Recv()
		for _, b := range page.GetBackups() {
			if b.GetOtherCluster() {
				continue
			}
			list = append(list, b.GetBackup())
			o.data.former[b.GetBackup().GetId()] = b.GetFormer()
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("list the backups of %s: %w", name, err)
	}
	return list, nil
}

// listBackups updates the list of backups, and checks that retention has kept enough.
func (o *operator) listBackups() error {
	list, errData := o.backupsOf("data")
	logs, errLogs := o.backupsOf("wal")
	if err := errors.Join(errData, errLogs); err != nil {
		return err
	}
	o.data.logBackups = make(map[string]string)
	for _, b := range logs {
		o.data.logBackups[b.GetCaptureId()] = b.GetId()
	}
	// An interrupted backup can lack a volume.
	partial := len(list) + len(logs)
	list = slices.DeleteFunc(list, func(b *nodepb.RepositoryBackup) bool { return o.data.logBackups[b.GetCaptureId()] == "" })
	partial -= 2 * len(list)
	for _, old := range o.data.backups {
		if slices.ContainsFunc(list, func(b *nodepb.RepositoryBackup) bool { return b.GetId() == old.GetId() }) {
			continue
		}
		o.reach(backupExpired)
		if o.data.former[old.GetId()] {
			o.report(violation(errRowsLost, "backup %.8s of a replaced copy has expired", old.GetId()))
		}
		if len(list) < keptBackups || !list[len(list)-keptBackups].GetAt().AsTime().After(old.GetAt().AsTime()) {
			o.report(violation(errRowsLost, "backup %.8s has expired, although it was among the newest %d; %d backups lack a volume", old.GetId(), keptBackups, partial))
		}
	}
	o.data.backups = list
	return nil
}

// readCopy downloads the volumes with a name prefix from a host, or their snapshot, and returns their version.
func (o *operator) readCopy(h *host, prefix, snapshotID string) (v version, err error) {
	files := make(map[string]string)
	for _, name := range volumes {
		request := &controlpb.BackupVolumeRequest{Name: prefix + name, Node: h.Name, Live: snapshotID == "", FromSnapshot: snapshotID}
		if err := o.download(request, func(file, content string) { files[name+"/"+file] = content }); err != nil {
			return v, violation(errRowsLost, "download %v: %v", request, err)
		}
	}
	if o.db.update(func() { v, err = o.db.identify(files) }); err != nil {
		return v, violation(errWrongData, "the volumes on %s (prefix %q, snapshot %q): %v", h.Name, prefix, snapshotID, err)
	}
	return v, nil
}

func (o *operator) download(r *controlpb.BackupVolumeRequest, each func(file, content string)) error {
	ctx, cancel := context.WithCancel(o.ctx)
	defer cancel()
	stream, err := controlpb.NewVolumeServiceClient(o.api()).BackupVolume(ctx, r)
	if err != nil {
		return err
	}
	for archive := tar.NewReader(chunk.Receive(stream.Recv)); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		content, err := io.ReadAll(archive)
		if err != nil {
			return err
		}
		if header.Typeflag == tar.TypeReg {
			each(path.Base(header.Name), string(content))
		}
	}
}
