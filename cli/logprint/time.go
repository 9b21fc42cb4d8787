package logprint

import (
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
)

// TimeKind returns a flag kind that parses times with [flags.ParseTime], using the clock of env.
func TimeKind(env *command.Env) flags.Kind[*timestamppb.Timestamp] {
	return flags.Kind[*timestamppb.Timestamp]{Name: "time", Parse: func(s string) (*timestamppb.Timestamp, error) {
		t, err := flags.ParseTime(s, env.Now())
		return timestamppb.New(t), err
	}}
}
