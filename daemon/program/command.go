package program

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/format"
	upgradepb "github.com/muster/muster/proto/upgrade/v1"
)

// ValidateFlag makes the daemon check its configuration, print [Validated] and exit.
const ValidateFlag = "validate"

const (
	// validatedFormat is read by other versions of muster, so it must never change.
	validatedFormat = "configuration OK: muster %s reads state formats up to %d\n"
	inspectTimeout  = 15 * time.Second
	// maxOutput limits how many bytes of the installed binary's output are used.
	maxOutput = 500
)

// Validated returns the line with which this binary reports its version and newest state format to
// a running daemon.
func Validated(version string) string { return fmt.Sprintf(validatedFormat, version, format.Newest) }

// command is the daemon's command line. The executable is looked up on each use, so that a changed
// symbolic link resolves to the new version.
type command struct {
	args []string
	stop context.CancelFunc
}

// Run calls the daemon function. If that function returns because of [Installed.Restart], Run replaces the process with
// the installed binary. This works the same with or without a service manager.
func Run(ctx context.Context, daemon func(context.Context, Installed) error) error {
	environment := os.Environ() // the daemon removes systemd's variables, which the next binary needs too
	running, stop := context.WithCancel(ctx)
	defer stop()
	err := daemon(running, command{os.Args, stop})
	if restart := running.Err() != nil && ctx.Err() == nil; err != nil || !restart {
		return err
	}
	path, err := exec.LookPath(os.Args[0])
	if err == nil {
		err = syscall.Exec(path, os.Args, environment) //nolint:gosec // the arguments that started this process
	}
	return fmt.Errorf("restart into %s: %w", os.Args[0], err)
}

// Restart implements Installed.
func (c command) Restart() { c.stop() }

// Inspect implements Installed.
func (c command) Inspect(ctx context.Context) (*upgradepb.Program, error) {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, c.args[0], slices.Concat(c.args[1:], []string{"--" + ValidateFlag})...)
	cmd.WaitDelay = time.Second
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && len(exit.Stderr) > 0 {
		err = errors.New(firstLine(exit.Stderr))
	}
	if err != nil {
		return nil, fmt.Errorf("the installed %s failed: %w", c.args[0], err)
	}
	p := new(upgradepb.Program)
	if _, err := fmt.Sscanf(firstLine(out), validatedFormat, &p.Version, &p.MaxFormat); err != nil {
		return nil, fmt.Errorf("the installed %s prints %s, not its version", c.args[0], text.Quote(firstLine(out)))
	}
	return p, nil
}

func firstLine(out []byte) string {
	line, _, _ := strings.Cut(text.Clean(string(out), maxOutput), "\n")
	return line
}
