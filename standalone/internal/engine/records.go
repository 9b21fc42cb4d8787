package engine

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/atomicfile"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/images"
)

// recordFormat is the version of the record files. Added fields do not change it.
const recordFormat = 1

// A record's file name is the container ID plus one of these suffixes. A container's data is deleted only if its record
// has the suffix ".creating" or ".removed". A damaged or missing record therefore never causes data loss.
const (
	live     = ".json"
	creating = ".creating"
	removed  = ".removed"
)

// record is the durable state of a container.
type record struct {
	state *standalonepb.Container
	// image is the image as it was when the container was created. Later changes to the image do not affect it.
	image *images.Image
	// damage is why the file cannot be read. The other fields are then placeholders.
	damage error
}

// recordFile is the encoding of a record.
type recordFile struct {
	Format int `json:"format"`
	// Container is in protobuf's binary encoding, which preserves the fields that a newer release added.
	Container []byte        `json:"container"`
	Image     *images.Image `json:"image"`
}

// records stores one file per container.
type records struct{ dir string }

func (rs records) path(containerID, suffix string) string {
	return filepath.Join(rs.dir, containerID+suffix)
}

func (r record) encode() ([]byte, error) {
	state, err := proto.Marshal(r.state)
	if err != nil {
		return nil, err
	}
	return json.Marshal(recordFile{Format: recordFormat, Container: state, Image: r.image})
}

// read returns a record, which may be damaged.
func (rs records) read(containerID, suffix string) record {
	var f recordFile
	state := new(standalonepb.Container)
	raw, err := os.ReadFile(rs.path(containerID, suffix))
	if err == nil {
		err = json.Unmarshal(raw, &f)
	}
	switch err = cmp.Or(err, proto.Unmarshal(f.Container, state)); {
	case err != nil:
	case f.Format != recordFormat:
		err = fmt.Errorf("it has format %d, and this release reads format %d", f.Format, recordFormat)
	case state.GetId() != containerID || f.Image == nil || state.GetStatus() == nil || len(state.GetSpec().GetTask().GetContainers()) != 1:
		err = errors.New("it is incomplete")
	default:
		return record{state: state, image: f.Image}
	}
	err = fmt.Errorf("read %s: %w", rs.path(containerID, suffix), err)
	return record{damage: err, image: new(images.Image), state: &standalonepb.Container{
		Id: containerID, Name: containerID, State: exited,
		Spec:   &standalonepb.Spec{Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{}}}},
		Status: &clusterpb.ContainerStatus{Id: containerID, State: clusterpb.ContainerStatus_STATE_EXITED, ExitCode: exitLost, Err: err.Error()},
	}}
}

// load prepares the directory and returns the live records.
func (rs records) load() ([]record, error) {
	if err := cmp.Or(os.MkdirAll(rs.dir, 0o700), atomicfile.RemoveDrafts(rs.dir)); err != nil {
		return nil, fmt.Errorf("prepare the records of containers: %w", err)
	}
	return rs.list(live)
}

// list returns the records with a suffix.
func (rs records) list(suffix string) (list []record, err error) {
	entries, err := os.ReadDir(rs.dir)
	if err != nil {
		return nil, fmt.Errorf("list the records of containers: %w", err)
	}
	for _, e := range entries {
		if containerID, ok := strings.CutSuffix(e.Name(), suffix); ok && id.IsStandalone(containerID) {
			list = append(list, rs.read(containerID, suffix))
		}
	}
	return list, nil
}

// save replaces a live record.
func (rs records) save(r record) error {
	raw, err := r.encode()
	if err == nil {
		err = atomicfile.Write(rs.path(r.state.GetId(), live), raw)
	}
	if err != nil {
		return fmt.Errorf("save the container: %w", err)
	}
	return nil
}

// begin writes the record of a container before any of its resources exist. The record is synced while the caller
// creates the resources. The returned commit function then makes the record live.
func (rs records) begin(r record) (commit func() error, err error) {
	containerID := r.state.GetId()
	raw, err := r.encode()
	if err != nil {
		return nil, err
	}
	f, err := os.OpenFile(rs.path(containerID, creating), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	if _, err := f.Write(raw); err != nil {
		_ = f.Close()
		return nil, err
	}
	synced := make(chan error, 1)
	go func() { synced <- cmp.Or(f.Sync(), f.Close()) }()
	return func() error {
		if err := <-synced; err != nil {
			return err
		}
		return rs.rename(containerID, creating, live)
	}, nil
}

// rename durably changes the suffix of a record. It needs no free space.
func (rs records) rename(containerID, from, to string) error {
	if err := os.Rename(rs.path(containerID, from), rs.path(containerID, to)); err != nil {
		return err
	}
	return atomicfile.SyncDir(rs.dir)
}

// remove deletes a container's record, whichever suffix it has. If a power failure undoes the deletion, the next daemon
// repeats the cleanup.
func (rs records) remove(containerID string) (err error) {
	for _, suffix := range []string{live, creating, removed} {
		if failed := os.Remove(rs.path(containerID, suffix)); !errors.Is(failed, fs.ErrNotExist) {
			err = cmp.Or(err, failed)
		}
	}
	return err
}
