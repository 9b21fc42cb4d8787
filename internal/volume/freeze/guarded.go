package freeze

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/host/cgroup"
	"github.com/muster/muster/internal/volume/policy/snapshothook"
)

// guardGrace is how much longer than its limit a guard may run, including its startup, before the daemon kills it.
const guardGrace = 15 * time.Second

// guarded runs a guard process until it exits. It calls frozen once the cgroups are frozen, and ends the freeze when
// ctx is done. The cgroups are thawed when it returns.
func (f *Freezer) guarded(ctx context.Context, r request, frozen func()) (time.Duration, error) {
	lifetime, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.Limit+guardGrace)
	defer cancel()
	// Unlike the binary's path, this link is valid during an upgrade.
	cmd := exec.CommandContext(lifetime, "/proc/self/exe", guardCommand)
	cmd.Args[0], cmd.Stderr = os.Args[0], os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Ctrl-Z must stop only the daemon
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	if err := cmp.Or(errIn, errOut); err != nil {
		return 0, err
	}
	if err := cmd.Start(); err != nil {
		return 0, fmt.Errorf("start the freeze guard: %w", err)
	}
	if err := cgroup.Detach(ctx, guardCommand, cmd.Process.Pid); err != nil {
		f.Log.WarnContext(ctx, "the freeze guard stays in the daemon's unit", "err", err)
	}
	last, err := exchange(ctx, in, out, r, frozen)
	exit := cmd.Wait()
	switch {
	case err != nil:
		return 0, errors.Join(fmt.Errorf("the writers were thawed early, because the freeze guard failed: %w", cmp.Or(exit, err)), thaw(r.Cgroups))
	case last.Expired:
		return last.Pause, fmt.Errorf("the writers were thawed at the pause limit of %v, before the copy was complete: "+
			"raise --max-pause, use a file system with reflinks, or dump the data with the label %s: %w", r.Limit, snapshothook.PreLabel, errdefs.ErrAborted)
	case last.Failure != "":
		return last.Pause, fmt.Errorf("the writers did not stay frozen: %s", last.Failure)
	}
	return last.Pause, nil
}

// exchange sends the request to a guard, and returns the guard's last report.
func exchange(ctx context.Context, in io.WriteCloser, out io.Reader, r request, frozen func()) (last report, err error) {
	defer in.Close()
	if err := json.NewEncoder(in).Encode(r); err != nil {
		return last, err
	}
	stop := context.AfterFunc(ctx, func() { _ = in.Close() })
	defer stop()
	reports := json.NewDecoder(out)
	if err := reports.Decode(&last); err != nil || !last.Frozen {
		return last, err
	}
	frozen()
	err = reports.Decode(&last)
	return last, err
}
