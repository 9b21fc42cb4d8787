package inside

import (
	"cmp"
	"math"
	"path"
	"strings"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

// checkStart rejects a session request that is invalid for any container.
func checkStart(start *insidepb.Start) error {
	exec, debug := start.GetExec(), start.GetDebug()
	switch args := exec.GetCommand().GetArgs(); {
	case start.GetKind() == nil:
		return errtext.Invalidf("the first message of a session must start an exec, attach or debug")
	case exec != nil && (len(args) == 0 || args[0] == ""):
		return errtext.Invalidf("exec needs a command")
	case exec.GetDetached() && start.GetStdin():
		return errtext.Invalidf("a detached command cannot use stdin")
	case debug != nil && debug.GetImage().GetReference() == "":
		return errtext.Invalidf("debug needs an image")
	}
	return cmp.Or(checkCommand(commandOf(start)), checkSize(start.GetSize()))
}

// commandOf returns the session's command, or nil for an attach session.
func commandOf(start *insidepb.Start) *insidepb.Command {
	return cmp.Or(start.GetExec().GetCommand(), start.GetDebug().GetCommand())
}

func checkCommand(c *insidepb.Command) error {
	if c.GetDir() != "" && !path.IsAbs(c.GetDir()) {
		return errtext.Invalidf("working directory %s: use an absolute path", text.Quote(c.GetDir()))
	}
	for _, entry := range c.GetEnv() {
		if strings.Index(entry, "=") < 1 {
			return errtext.Invalidf("environment variable %s: use KEY=VALUE", text.Quote(entry))
		}
	}
	return nil
}

func checkSize(s *insidepb.Size) error {
	if max(s.GetColumns(), s.GetRows()) > math.MaxUint16 {
		return errtext.Invalidf("terminal size %dx%d: at most %d in each dimension", s.GetColumns(), s.GetRows(), math.MaxUint16)
	}
	return nil
}
