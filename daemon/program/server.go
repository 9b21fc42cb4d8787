// Package program implements a node's side of an upgrade. It reports the running and the installed
// version of muster, and restarts the daemon into the installed version.
package program

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/format"
	upgradepb "github.com/muster/muster/proto/upgrade/v1"
)

// Installed is the binary that the daemon runs on its next start.
type Installed interface {
	// Inspect returns the binary's version, or an error if the daemon would not start with it.
	Inspect(ctx context.Context) (*upgradepb.Program, error)
	// Restart stops the daemon and runs the binary. It returns immediately.
	Restart()
}

// Server implements ProgramService.
type Server struct {
	upgradepb.UnimplementedProgramServiceServer

	// Version is the running version.
	Version   string
	Installed Installed
	// Format returns the state format of this node's replica; 0 on a worker.
	Format func() uint32
}

// GetProgram implements ProgramService.
func (s *Server) GetProgram(ctx context.Context, _ *upgradepb.GetProgramRequest) (*upgradepb.GetProgramResponse, error) {
	installed, err := s.Installed.Inspect(ctx)
	resp := &upgradepb.GetProgramResponse{Running: &upgradepb.Program{Version: s.Version, MaxFormat: format.Newest}, Installed: installed}
	if err != nil {
		resp.InstalledError = err.Error()
	}
	return resp, nil
}

// RestartDaemon implements ProgramService.
func (s *Server) RestartDaemon(ctx context.Context, r *upgradepb.RestartDaemonRequest) (*upgradepb.RestartDaemonResponse, error) {
	if r.GetVersion() == s.Version {
		return &upgradepb.RestartDaemonResponse{}, nil
	}
	next, err := s.Installed.Inspect(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", err, errdefs.ErrFailedPrecondition)
	}
	if next.GetVersion() != r.GetVersion() {
		return nil, fmt.Errorf("version %s is installed, not %s: %w", next.GetVersion(), text.Quote(r.GetVersion()), errdefs.ErrFailedPrecondition)
	}
	if err := format.CheckReader("version "+next.GetVersion(), next.GetMaxFormat(), s.Format()); err != nil {
		return nil, err
	}
	s.Installed.Restart()
	return &upgradepb.RestartDaemonResponse{}, nil
}
