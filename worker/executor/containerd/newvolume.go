package containerd

import (
	"context"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/text"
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
