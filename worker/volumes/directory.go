package volumes

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
)

// directory is a volume's directory. It contains the volume's spec and its content; containers see
// only the content. Docker's volumes have a similar layout.
type directory string

func (v directory) data() string { return filepath.Join(string(v), "_data") }

func (v directory) specFile() string { return filepath.Join(string(v), "volume.json") }

// spec returns the spec that the volume was created with, or ErrNotExist if the volume does not
// exist.
func (v directory) spec() (*clusterpb.VolumeSpec, error) {
	raw, err := os.ReadFile(v.specFile())
	if err != nil {
		return nil, err
	}
	stored := new(clusterpb.VolumeSpec)
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(raw, stored); err != nil {
		return nil, fmt.Errorf(`%s is damaged, but the volume's data is not affected: replace the file's content with {}, `+
			`or with {"options":{"KEY":"VALUE"}} if the volume has options: %w`, v.specFile(), err)
	}
	return stored, nil
}

// init turns an empty directory into an empty volume.
func (v directory) init(want *clusterpb.VolumeSpec) error {
	raw, err := protojson.Marshal(want)
	if err != nil {
		return err
	}
	// The modification time of volume.json identifies this copy of the volume. Set the time explicitly, because the
	// kernel's own file timestamps are only as precise as a clock tick.
	return cmp.Or(os.Mkdir(v.data(), 0o755), os.WriteFile(v.specFile(), raw, 0o600), os.Chtimes(v.specFile(), time.Time{}, time.Now()),
		syncPath(v.specFile()), syncPath(string(v)))
}

// standaloneFile returns the path of the file that marks a standalone volume: a volume that the node created for its
// standalone containers. The file is removed when a task mounts the volume.
func (v directory) standaloneFile() string { return filepath.Join(string(v), "standalone") }

func (v directory) isStandalone() bool { return exists(v.standaloneFile()) }

// markStandalone marks a volume as standalone while the volume is being created.
func (v directory) markStandalone() error {
	return errors.Join(os.WriteFile(v.standaloneFile(), nil, 0o600), syncPath(string(v)))
}

// handOver durably turns a standalone volume into a volume of the cluster. It keeps the last-used time, which the
// removal of the marker would update.
func (v directory) handOver() error {
	if !v.isStandalone() {
		return nil
	}
	info, err := os.Stat(string(v))
	if err != nil {
		return err
	}
	if err := os.Remove(v.standaloneFile()); err != nil {
		return err
	}
	if err := os.Chtimes(string(v), time.Time{}, info.ModTime()); err != nil {
		return err
	}
	return syncPath(string(v))
}

// isEmpty reports whether the volume is on the node's disk and contains no files.
func (v directory) isEmpty() bool {
	if stored, err := v.spec(); err != nil || volume.IsExternal(stored) {
		return false
	}
	return isEmptyDir(v.data())
}

func isEmptyDir(path string) bool {
	dir, err := os.Open(path)
	if err != nil {
		return false
	}
	defer dir.Close()
	_, err = dir.Readdirnames(1)
	return errors.Is(err, io.EOF)
}

// installedFile returns the path of the file that marks a copy that was moved or restored, instead of created empty.
func (v directory) installedFile() string { return filepath.Join(string(v), "installed") }

// markInstalled prepares a filled draft for its rename into place.
func (v directory) markInstalled() {
	_ = os.WriteFile(v.installedFile(), nil, 0o600) // without the mark, a standby keeps its earlier data
	v.touch()
}

// touch updates the volume's last-used time, if the volume exists.
func (v directory) touch() {
	now := time.Now()
	_ = os.Chtimes(string(v), now, now)
}

// markWritten updates the last-used time like touch, and marks the volume as written. The first mark is
// synced to disk before the task starts, because task placement ignores a copy that is not marked.
func (v directory) markWritten() error {
	info, err := os.Stat(string(v))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if !info.ModTime().Equal(volume.NeverWritten()) {
		v.touch()
		return nil
	}
	return cmp.Or(os.Chtimes(string(v), time.Time{}, time.Now()), syncPath(string(v)))
}

// syncPath syncs a file or directory to disk.
func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// remove removes the volume and its content, if it exists. Data on a device or a server is not
// deleted.
func (v directory) remove() error {
	stored, err := v.spec()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && volume.IsExternal(stored) {
		err = errors.Join(unmount(v.data()), removeEmpty(v.data()))
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(string(v))
}
