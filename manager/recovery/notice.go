package recovery

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/proto/call"
)

const noticeFile = "recovery.json"

// Notice is a node's record of the last announcement. The zero value means that there was none.
type Notice struct {
	Epoch uint64    `json:"epoch"`
	At    time.Time `json:"at"`
	// Managers lists the HOST:PORT of each manager at the time of the announcement.
	Managers []string `json:"managers"`
	// Outdated is set if the node's raft log predates the epoch and must be discarded.
	Outdated bool `json:"outdated,omitempty"`
	// Removed is set if the node was a manager and is not part of the recovered cluster.
	Removed bool `json:"removed,omitempty"`
}

// ReadNotice reads the notice in a node's state directory. DataLoss means that it is damaged.
func ReadNotice(dir string) (n Notice, err error) {
	path := filepath.Join(dir, noticeFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return n, nil
	}
	if err != nil {
		return n, fmt.Errorf("read the notice of the last recovery: %w", err)
	}
	if err := json.Unmarshal(data, &n); err != nil {
		return Notice{}, fmt.Errorf("%s is damaged (%w): remove it: %w", path, err, errdefs.ErrDataLoss)
	}
	return n, nil
}

// Save writes the notice atomically.
func (n Notice) Save(dir string) error {
	data, err := json.Marshal(n)
	if err == nil {
		err = atomicfile.Write(filepath.Join(dir, noticeFile), data)
	}
	if err != nil {
		return fmt.Errorf("save the notice of a recovery: %w", err)
	}
	return nil
}

// RemoveNotice undoes [Notice.Save].
func RemoveNotice(dir string) error { return os.RemoveAll(filepath.Join(dir, noticeFile)) }

// Refusal returns the error with which a removed manager responds, or nil for any other node.
func (n Notice) Refusal() error {
	if !n.Removed {
		return nil
	}
	return call.ErrHalted(fmt.Sprintf(`the cluster was recovered without it at %s, and has removed it: run "muster swarm leave --force" here, then join again`,
		n.At.UTC().Format(time.RFC3339)))
}
