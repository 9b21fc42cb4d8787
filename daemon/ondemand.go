package daemon

import (
	"context"
	"fmt"
	"os"

	"github.com/muster/muster/worker/supervise"
)

// onDemand is a child process that runs only while the data plane needs it.
type onDemand struct {
	cfg    supervise.Config // cfg.Command holds only the arguments to the muster binary
	needed chan bool        // holds the latest value
}

func newOnDemand(cfg supervise.Config) *onDemand {
	return &onDemand{cfg: cfg, needed: make(chan bool, 1)}
}

// serve sets whether the process is needed. Calls must not be concurrent.
func (o *onDemand) serve(needed bool) {
	select {
	case <-o.needed:
	default:
	}
	o.needed <- needed
}

// run keeps the process running while it is needed, until ctx is done. The process outlives the daemon, because clients
// may reach the cluster through this node even if the node has no tasks.
func (o *onDemand) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case needed := <-o.needed:
			if needed {
				if err := o.keep(ctx); err != nil || ctx.Err() != nil {
					return err
				}
			}
			if err := o.stop(ctx); err != nil {
				return err
			}
		}
	}
}

// keep supervises the process until it is no longer needed or ctx is done. It does not stop the
// process.
func (o *onDemand) keep(ctx context.Context) error {
	child, err := o.child()
	if err != nil {
		return err
	}
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	done := make(chan error, 1)
	go func() { done <- child.Run(ctx) }()
	for needed := true; needed; {
		select {
		case err := <-done:
			return err
		case needed = <-o.needed:
		}
	}
	leave()
	return <-done
}

// stop stops the process, even if an earlier daemon started it.
func (o *onDemand) stop(ctx context.Context) error {
	child, err := o.child()
	if err != nil {
		return err
	}
	return child.Stop(ctx, childGrace)
}

func (o *onDemand) child() (*supervise.Child, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("locate the muster binary: %w", err)
	}
	cfg := o.cfg
	cfg.Command = append([]string{self}, cfg.Command...)
	return supervise.New(cfg), nil
}
