package builder

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os/exec"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/daemon/internal/child"
	"github.com/muster/muster/internal/image/buildconfig"
)

const (
	// startTimeout limits the builder's startup. It is long, because containerd may still be starting too.
	startTimeout = 30 * time.Second
	// stopTimeout limits the time in which the builder cancels its builds and trims its cache.
	stopTimeout = 20 * time.Second
)

// start runs the binary and waits until it accepts connections.
func start(ctx context.Context, binary string, cfg buildconfig.Config, log *slog.Logger) (*child.Process, error) {
	cmd := exec.Command(binary) //nolint:noctx // the process outlives the call that starts it
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p, err := child.Start(cmd, log)
	if err != nil {
		return nil, fmt.Errorf("start the builder: %w", err)
	}

	// Continue if this client cancels, because other clients may be waiting for the same process.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), startTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, p.Kill)()
	_ = json.NewEncoder(p.Stdin()).Encode(cfg) // fails only if the process has exited
	if line, _ := bufio.NewReader(stdout).ReadString('\n'); line != buildconfig.Ready {
		p.Stop(stopTimeout)
		return nil, errdefs.ErrInternal.WithMessage(fmt.Sprintf("the builder did not start: %v", p.Wait()))
	}
	return p, nil
}
