package edit

import (
	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// hooks defines the post-start and pre-stop hooks.
func (e *Edits) hooks() {
	e.hookFlags("post-start", "command line to run in the container after each start, before the checks; if it fails, the container fails",
		func(s *Spec) **clusterpb.Hook { return &container(s).PostStart })
	e.hookFlags("pre-stop", "command line to run in the container before the stop signal, within the stop grace period",
		func(s *Spec) **clusterpb.Hook { return &container(s).PreStop })
}

// hookFlags defines the flags of one hook. The commands of a command line replace all earlier commands of the hook.
func (e *Edits) hookFlags(name, usage string, field func(*Spec) **clusterpb.Hook) {
	flags.Repeatable(e.grouped(flags.Var(e.fs, name, "", usage, flags.ShellLine, func(line string) {
		e.remove = append(e.remove, func(s *Spec) { *field(s) = nil })
		e.set = append(e.set, func(s *Spec) {
			h := part(field(s))
			h.Commands = append(h.Commands, &clusterpb.HookCommand{Command: []string{"/bin/sh", "-c", line}})
		})
	})))
	removalFlag(e, "no-"+name, "remove the "+name+" hook", field)
}
