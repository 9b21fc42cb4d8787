package inside

import (
	"cmp"
	"fmt"
	"math"
	"path"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/id"
	insidepb "github.com/muster/muster/proto/inside/v1"
	"github.com/muster/muster/proto/spec"
)

func invalid(format string, args ...any) error {
	return fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), errdefs.ErrInvalidArgument)
}

// checkStart rejects a session request that is invalid for any container.
func checkStart(start *insidepb.Start) error {
	exec, debug := start.GetExec(), start.GetDebug()
	switch args := exec.GetCommand().GetArgs(); {
	case start.GetKind() == nil:
		return invalid("the first message of a session must start an exec, attach or debug")
	case exec != nil && (len(args) == 0 || args[0] == ""):
		return invalid("exec needs a command")
	case exec.GetDetached() && start.GetStdin():
		return invalid("a detached command cannot use stdin")
	case exec.GetId() != "" && (!id.IsStandalone(exec.GetId()) || !id.IsStandalone(start.GetContainerId())):
		return invalid("exec id %s: must be 64 hexadecimal digits, and is allowed only for a standalone container", text.Quote(exec.GetId()))
	case debug != nil && debug.GetImage().GetReference() == "":
		return invalid("debug needs an image")
	}
	return cmp.Or(checkCommand(commandOf(start)), checkSize(start.GetSize()))
}

// commandOf returns the session's command, or nil for an attach session.
func commandOf(start *insidepb.Start) *insidepb.Command {
	return cmp.Or(start.GetExec().GetCommand(), start.GetDebug().GetCommand())
}

func checkCommand(c *insidepb.Command) error {
	if c.GetDir() != "" && !path.IsAbs(c.GetDir()) {
		return invalid("working directory %s: use an absolute path", text.Quote(c.GetDir()))
	}
	for _, entry := range c.GetEnv() {
		if strings.Index(entry, "=") < 1 {
			return invalid("environment variable %s: use KEY=VALUE", text.Quote(entry))
		}
	}
	return nil
}

func checkSize(s *insidepb.Size) error {
	if max(s.GetColumns(), s.GetRows()) > math.MaxUint16 {
		return invalid("terminal size %dx%d: at most %d in each dimension", s.GetColumns(), s.GetRows(), math.MaxUint16)
	}
	return nil
}

// checkSession rejects a session that this container does not support.
func (c container) checkSession(start *insidepb.Start) error {
	switch attach := start.GetAttach() != nil; {
	case c.standalone != nil:
		return c.checkStandaloneSession(start)
	case start.GetDebug() != nil:
		return nil // a debug container has its own cgroup, which is not frozen
	case attach && !spec.KeepsLogs(c.task.GetSpec()):
		return fmt.Errorf("cannot attach to %s: its output is discarded because its log driver is \"none\": %w", c, errdefs.ErrFailedPrecondition)
	case attach && start.GetStdin() && !c.spec.GetStdin():
		return fmt.Errorf("%s has no stdin: its service was not created with --stdin: %w", c, errdefs.ErrFailedPrecondition)
	}
	return c.checkNotPaused()
}
