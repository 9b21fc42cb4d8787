package containerd

import (
	"context"
	"fmt"
	"os"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/project"
	"github.com/muster/muster/worker/volumes"
)

const (
	// newVolumeLabel is the container label that stores ContainerStatus.new_volume. It cannot be derived later, because the
	// volume is populated from the image before the container starts.
	newVolumeLabel = "io.muster.new-volume"
	// maxNewVolume limits the label's value, in bytes.
	maxNewVolume = 256
)

// findNewVolume returns the target of the first writable volume or bind mount that is an empty directory, or "". An
// anonymous volume does not count, because it is new for every task and its data never reaches the next one.
func findNewVolume(list []resolvedMount) string {
	for _, m := range list {
		if (m.GetVolume().GetVolume().GetName() != "" || m.GetBind() != nil) && !m.GetReadOnly() && holdsNoData(m.at) {
			return text.Clean(m.GetTarget(), maxNewVolume)
		}
	}
	return ""
}

// holdsNoData reports whether dir is an empty directory or the root of a new ext4 file system.
func holdsNoData(dir string) bool {
	if empty, _ := volumes.IsEmpty(dir); empty {
		return true
	}
	f, err := os.OpenFile(dir, unix.O_DIRECTORY, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	names, _ := f.Readdirnames(2)
	return len(names) == 1 && names[0] == "lost+found"
}

// claimProjectVolumes gives a project's data directories to the first writer that is not root. Write permission is not
// enough for a program that sets the directory's mode, such as PostgreSQL.
func (x *Executor) claimProjectVolumes(list []resolvedMount, user specs.User) error {
	for _, m := range list {
		isOwnVolume := project.IsMount(m.Mount) && !m.GetReadOnly() && !volumes.IsForeign(x.cfg.Volumes, m.at)
		if !isOwnVolume || user.UID == 0 || !project.IsUnclaimed(m.at, project.OpenMode) {
			continue
		}
		if err := os.Chown(m.at, int(user.UID), int(user.GID)); err != nil {
			return fmt.Errorf("%s: %w", m.name(), err)
		}
	}
	return nil
}

// newVolume reads the label of a prepared container.
func (x *Executor) newVolume(ctx context.Context, id string) (target string, err error) {
	err = withRetry(ctx, func() error {
		record, err := x.containers().Get(ctx, id)
		target = record.Labels[newVolumeLabel]
		return err
	})
	if err != nil {
		return "", fmt.Errorf("look up the container: %w", err)
	}
	return target, nil
}
