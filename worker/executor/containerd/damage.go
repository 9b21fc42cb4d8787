package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/boltfile"
)

// The directories of containerd's plugins, below its root.
const (
	contentDir       = "io.containerd.content.v1.content"
	introspectionDir = "io.containerd.grpc.v1.introspection"
	metadataDir      = "io.containerd.metadata.v1.bolt"
	snapshotterDir   = "io.containerd.snapshotter.v1.overlayfs"
)

// databases returns the paths of the bbolt files in which containerd records images, containers and snapshots.
func (m *Managed) databases() []string {
	return []string{filepath.Join(m.root(), metadataDir, "meta.db"), filepath.Join(m.root(), snapshotterDir, "metadata.db")}
}

// Damage returns the cause and the remedy while a damaged database keeps containerd from starting, and otherwise nil.
func (m *Managed) Damage(context.Context) error {
	if err := m.damage.Load(); err != nil {
		return *err
	}
	return nil
}

// checkDatabases runs before each start of containerd. With a damaged page, containerd would crash repeatedly. With an
// empty database, it would delete the snapshots or reuse their directories.
func (m *Managed) checkDatabases() error {
	snapshots, _ := os.ReadDir(filepath.Join(m.root(), snapshotterDir, "snapshots")) // missing on a new node
	for _, path := range m.databases() {
		err := boltfile.Check(path)
		if len(snapshots) > 0 && isBlank(path) {
			err = boltfile.Explain(path, errors.New("it is empty or missing, but snapshots exist"))
		}
		if errdefs.IsDataLoss(err) {
			err = fmt.Errorf("%w; stop the daemon, rename containerd/root and delete build in the state directory, and start the daemon; "+
				"the node keeps its volumes, but loses its images and the files of its containers", err)
			m.damage.Store(&err)
			return err
		}
	}
	m.damage.Store(nil)
	return nil
}

func isBlank(path string) bool {
	info, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0
}
