package authz

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/exposure"
	"github.com/muster/muster/internal/volume/restrict"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/proto/access"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// backups checks a permission for the repository of a volume. The repository also has the data of earlier volumes with
// that name, so the user needs the permission for each of them.
func (s *Scope) backups(p access.Permission, name string) error {
	if name == state.ImageBackups {
		return access.CheckAdmin(s.user, "the backup of the images")
	}
	set, recorded := state.BackupSet(s.st, name)
	exists := volumeapi.Named(s.st, name) != nil
	if exists || !recorded {
		if err := s.volume(p, name); err != nil {
			return err
		}
	}
	err := checkEach(set.GetSeries(), func(series *clusterpb.BackupSeries) error {
		err := s.check(p, volumeObject(&clusterpb.VolumeSpec{Name: name, Labels: series.GetLabels()}))
		switch {
		case err != nil && exists:
			return fmt.Errorf("the backups of %s include an earlier volume that is outside your scope: contact an administrator: %w", text.Quote(name), errdefs.ErrPermissionDenied)
		case err == nil && restrict.IsAdminOnly(series.GetLabels()) && p != access.ReadVolume:
			return access.CheckAdmin(s.user, "the backup of volume "+text.Quote(name)+" with the label "+restrict.AdminLabel)
		case err == nil && series.GetStandalone() && p != access.ReadVolume:
			return access.CheckAdmin(s.user, "the backup of the standalone volume "+text.Quote(name))
		}
		return err
	})
	if err != nil || exists || p == access.ReadVolume {
		return err
	}
	return s.checkWriters("access to the backups of", name)
}

func (s *Scope) backupRequest(p access.Permission, request proto.Message) error {
	switch r := request.(type) {
	case *backuppb.ListExposuresRequest:
		return nil // the response is filtered
	case *backuppb.ListVolumeBackupsRequest:
		if r.GetName() == "" {
			return nil // the response is filtered
		}
		return s.backups(p, r.GetName())
	case *backuppb.TestVolumeBackupRequest:
		return cmp.Or(s.volume(p, r.GetName()), s.backupTest(r.GetName()))
	case *backuppb.CheckVolumeBackupsRequest:
		return s.backups(p, r.GetName())
	case *backuppb.ListVolumeBackupFilesRequest:
		return s.backups(p, r.GetName())
	case *backuppb.ReadVolumeBackupFileRequest:
		return s.backups(p, r.GetName())
	case *backuppb.AcceptVolumeBackupsRequest:
		return s.backups(p, r.GetName())
	case *backuppb.CreateVolumeBackupRequest:
		// A backup pauses the writers of the whole group, and expires older backups of each member.
		if err := s.volume(p, r.GetName()); err != nil {
			return err
		}
		policies := state.VolumeProtections(s.st)
		denied := func(name string) bool { return !policies[name].GetBackupOff() && s.volume(p, name) != nil }
		for _, n := range state.VolumeHolders(s.st, r.GetName()) {
			if slices.ContainsFunc(state.VolumeGroups(s.st, n)[r.GetName()], denied) {
				return fmt.Errorf("volume %s is backed up together with a volume that you may not use: %w", r.GetName(), errdefs.ErrPermissionDenied)
			}
		}
		return nil
	}
	return errUnknownRequest
}

// volumeBackup filters the names in a backup, and reports whether the user may read it.
func (f filter) volumeBackup(b *backuppb.VolumeBackup) bool {
	hidden := func(name string) bool { return f.backups(access.ReadVolume, name) != nil }
	if stored := b.GetBackup(); stored != nil {
		stored.Group = slices.DeleteFunc(stored.GetGroup(), hidden)
		stored.Application = nil // it names services, images and secrets
	}
	return !hidden(b.GetName())
}

// exposure filters a row of the backup status, and reports whether the user may read it.
func (f filter) exposure(e *backuppb.Exposure) bool {
	keep(&e.Findings, f.canReadFinding)
	for i, gap := range e.GetGaps() {
		if subject, _, hasErr := strings.Cut(gap, exposure.Unreadable); hasErr && f.scoped() { // the error names the destination and its secret
			e.Gaps[i] = subject + exposure.Unreadable + withheld
		}
	}
	switch {
	case e.GetKind() == exposure.KindCluster:
		return true
	case e.GetKind() == exposure.KindVolume:
		return f.volume(access.ReadVolume, e.GetName()) == nil
	case len(e.GetServices()) == 0: // standalone containers
		return access.AllowsAll(f.user, access.ManageContainer)
	}
	keep(&e.Services, func(name string) bool {
		svc, _ := f.st.ServiceByName(name)
		return f.canRead(serviceObject(svc))
	})
	return len(e.GetServices()) > 0
}
