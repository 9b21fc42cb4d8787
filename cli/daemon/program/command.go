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
	// validated is read by other versions of muster, so it must never change.
	validated      = "configuration OK: muster %s reads state formats up to %d\n"
	inspectTimeout = 15 * time.Second
	// maxOutput is how many bytes of the installed program's output are used.
	maxOutput = 500
)

// Validated is the line by which this program tells a running daemon what it is.
func Validated(version string) string { return fmt.Sprintf(validated, version, format.Newest) }

// command is the daemon's command line. Its first word is looked up at each use, so that
// a symbolic link that was changed leads to the new version.
type command struct {
	args []string
	stop context.CancelFunc
}

// Run runs daemon. If that stops because of [Installed.Restart], Run replaces the process
// by the installed program, which works alike under any service manager or none.
func Run(ctx context.Context, daemon func(context.Context, Installed) error) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	err := daemon(running, command{os.Args, stop})
	if restart := running.Err() != nil && ctx.Err() == nil; err != nil || !restart {
		return err
	}
	path, err := exec.LookPath(os.Args[0])
	if err == nil {
		err = syscall.Exec(path, os.Args, os.Environ()) //nolint:gosec // the arguments that started this process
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
		return nil, fmt.Errorf("the installed %s fails: %w", c.args[0], err)
	}
	p := new(upgradepb.Program)
	if _, err := fmt.Sscanf(firstLine(out), validated, &p.Version, &p.MaxFormat); err != nil {
		return nil, fmt.Errorf("the installed %s prints %s, not its version", c.args[0], text.Quote(firstLine(out)))
	}
	return p, nil
}

func firstLine(out []byte) string {
	line, _, _ := strings.Cut(text.Clean(string(out), maxOutput), "\n")
	return line
}
