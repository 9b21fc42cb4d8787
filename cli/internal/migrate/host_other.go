//go:build !linux

package migrate

import (
	"context"
	"errors"
	"io"

	"github.com/moby/moby/api/types/system"

	"github.com/muster/muster/cli/internal/migrate/plan"
)

// remoteReason is never empty here, so the planner blocks every step that would call the other functions.
func remoteReason(system.Info) string {
	return "Docker's files are in a virtual machine or on another host: run the command on a Linux host of Docker"
}

func surveyDir(context.Context, string) (survey, error) { return survey{}, errors.ErrUnsupported }

func archiveDir(io.Writer, string) error { return errors.ErrUnsupported }

func readInContainer(int, plan.Mount) ([]byte, error) { return nil, errors.ErrUnsupported }
