package containerd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	shimpb "github.com/containerd/containerd/api/runtime/task/v3"
	taskpb "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/ttrpc"
	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/internal/atomicfile"
)

const (
	// shimTimeout limits the query to one shim before containerd starts.
	shimTimeout = 2 * time.Second
	// parallelShimQueries keeps a few hung shims from delaying the queries to the others.
	parallelShimQueries = 32
)

// recordExits stores the exit status of each container whose process has exited. The entries of dir are the containers'
// IDs. Call it before containerd starts, because containerd then discards those statuses. The records are files in the run
// directory, so they outlast another restart of the daemon, but not a reboot.
func (x *Executor) recordExits(ctx context.Context, dir string) {
	if x.cfg.ShimSocket == nil {
		return
	}
	ctx = x.inNamespace(ctx)
	containers, _ := os.ReadDir(dir) // it is missing before the first container
	var queries errgroup.Group
	queries.SetLimit(parallelShimQueries)
	for _, c := range containers {
		queries.Go(func() error { return x.recordExit(ctx, c.Name()) })
	}
	if err := queries.Wait(); err != nil {
		x.cfg.Log.WarnContext(ctx, "the exit status of a container may be lost", "err", err)
	}
}

func (x *Executor) recordExit(ctx context.Context, id string) error {
	state, err := x.shimState(ctx, id)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("query the shim of %s: %w", id, err)
	}
	if err != nil {
		return nil //nolint:nilerr // a container without a process has no shim
	}
	if state.GetStatus() != taskpb.Status_STOPPED {
		return x.deleteExitRecord(id) // an earlier release may have started the container again, and kept the record
	}
	return x.writeExitRecord(id, Exit{Exit: x.classifyExit(id, state.GetExitStatus()), At: state.GetExitedAt().AsTime()})
}

func (x *Executor) writeExitRecord(id string, exit Exit) error {
	record, err := json.Marshal(exit)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(x.exitRecord(id)), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(x.exitRecord(id), record)
}

// shimState queries a container's shim directly.
func (x *Executor) shimState(ctx context.Context, id string) (*shimpb.StateResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, shimTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "unix", x.shimSocket(id))
	if err != nil {
		return nil, err
	}
	client := ttrpc.NewClient(conn)
	defer client.Close()
	return shimpb.NewTTRPCTaskClient(client).State(ctx, &shimpb.StateRequest{ID: id})
}

// recordedExit returns the exit that is stored for a container. The record does not apply while the
// container's cgroup has a main process.
func (x *Executor) recordedExit(id string) (exit Exit, found bool) {
	record, err := os.ReadFile(x.exitRecord(id))
	if err != nil || json.Unmarshal(record, &exit) != nil {
		return Exit{}, false
	}
	return exit, x.orphanPid(id) == 0
}

// deleteExitRecord keeps a record from being taken for the exit of the container's next process.
func (x *Executor) deleteExitRecord(id string) error {
	if err := os.Remove(x.exitRecord(id)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the recorded exit status: %w", err)
	}
	return nil
}

func (x *Executor) exitRecord(id string) string { return filepath.Join(x.cfg.RunDir, "exits", id) }
