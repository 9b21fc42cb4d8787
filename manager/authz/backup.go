package authz

import (
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/proto/access"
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
	return checkEach(set.GetSeries(), func(series *clusterpb.BackupSeries) error {
		err := s.check(p, volumeObject(&clusterpb.VolumeSpec{Name: name, Labels: series.GetLabels()}))
		switch {
		case err != nil && exists:
			return fmt.Errorf("the backups of %s include an earlier volume that is outside your scope: contact an administrator: %w", text.Quote(name), errdefs.ErrPermissionDenied)
		case err == nil && series.GetStandalone() && p != access.ReadVolume:
			return access.CheckAdmin(s.user, "the backup of the standalone volume "+text.Quote(name))
		}
		return err
	})
}
