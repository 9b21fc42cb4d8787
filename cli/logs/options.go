// Package logs implements the commands that show task logs: "logs", "service logs" and "stack
// logs".
package logs

import (
	"strconv"

	"github.com/spf13/pflag"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/logprint"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/proto/loggrep"
	logspb "github.com/muster/muster/proto/logs/v1"
)

// options are shared by all log commands.
type options struct {
	logprint.Options
	target string
	part   logspb.LogOptions // selects the part of each container's log to show
}

func (o *options) define(env *command.Env, fs *pflag.FlagSet) {
	o.part.Tail = -1
	flags.On(fs, &o.part.Follow, "follow", "f", "follow log output")
	flags.On(fs, &o.Timestamps, "timestamps", "t", "show timestamps")
	flags.Default(flags.Var(fs, "tail", "n", `number of lines to show from the end of each task's log, or "all"`, tailKind(), flags.Into(&o.part.Tail)), "all")
	moment := logprint.TimeKind(env)
	flags.Var(fs, "since", "", "show logs since a timestamp (2026-01-02T15:04:05Z) or a relative time (42m)", moment, flags.Into(&o.part.Since))
	flags.Var(fs, "until", "", "show logs before a timestamp (2026-01-02T15:04:05Z) or a relative time (42m)", moment, flags.Into(&o.part.Until))
	pattern := flags.Kind[string]{Name: "regexp", Parse: func(s string) (string, error) {
		_, err := loggrep.Compile(s)
		return s, err
	}}
	flags.Var(fs, "grep", "", "show only lines that match a regular expression; --tail counts matching lines", pattern, flags.Into(&o.part.Grep))
}

func tailKind() flags.Kind[int64] {
	return flags.Kind[int64]{Name: "lines", Parse: func(s string) (int64, error) {
		if s == "all" {
			return -1, nil
		}
		n, err := strconv.ParseInt(s, 10, 64)
		if err != nil || n < 0 {
			return 0, command.Misusef(`must be a number of lines, 0 or more, or "all"`)
		}
		return n, nil
	}}
}
