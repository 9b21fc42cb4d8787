package volume

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/volume/policy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// unset is the flag value that removes a setting.
const unset = "default"

// protectionFlags defines the flags for backups, standbys and snapshots. Each flag adds a label, or appends its key to
// remove.
func protectionFlags(cmd *cobra.Command, add *map[string]string, remove *[]string) {
	for _, f := range []struct{ name, kind, label, usage string }{
		{"backup", "schedule", policy.BackupLabel, "back up to the destination of the cluster's backups: hourly, daily, weekly, a cron expression, external (another tool backs it up), or off"},
		{"backup-keep", "rules", policy.KeepLabel, "backups to keep: a count, all, or a list such as daily=7,weekly=4; overrides the --keep of the cluster's schedule"},
		{"backup-shrink", "mode", policy.ShrinkLabel, "after an empty or far smaller backup: hold the one before it and report a finding, or allow it (default hold)"},
		{"backup-test", "command", policy.TestLabel, "test the newest backup every week: a shell command that runs in a copy of the service, ready (no command), or off"},
		{"backup-test-service", "service", policy.TestServiceLabel, "service that a backup test starts (default the oldest that writes to the volume)"},
		{"standby", "node", policy.StandbyLabel, "node that keeps a copy for a failover, auto, or off"},
		{"standby-interval", "duration", policy.IntervalLabel, "time between two refreshes of the standby (default 1m)"},
		{"failover-after", "duration", policy.FailoverAfterLabel, "fail over when the volume's node has been lost for this long, giving up the latest writes, and move the volume in a drain or shutdown: at least 10s, or off (default off)"},
		{"failover-max-age", "duration", policy.FailoverMaxAgeLabel, "longest span of writes that an automatic failover gives up (default 5m, or two intervals if that is longer; a --failover-after above 1m is added)"},
		{"max-pause", "duration", policy.MaxPauseLabel, "longest time that a snapshot, backup or standby may freeze the writers (default 30s)"},
	} {
		kind := flags.Kind[string]{Name: f.kind, Parse: func(value string) (string, error) {
			if value == unset {
				return value, nil
			}
			return value, policy.Set(&clusterpb.VolumeProtection{}, f.label, value)
		}}
		flags.Var(cmd.Flags(), f.name, "", f.usage, kind, func(value string) {
			if value != unset {
				put(add)([2]string{f.label, value})
				return
			}
			delete(*add, f.label)
			*remove = append(*remove, f.label)
		})
	}
	command.CompleteFlag(cmd, "backup-test", policy.Ready, policy.Off, unset)
	command.CompleteFlag(cmd, "backup", "hourly", "daily", "weekly", "monthly", policy.External, policy.Off, unset)
}

// checkApplied warns about a volume's settings without effect, and its torn copies. It fails if the leader took the
// written settings for ordinary labels.
func checkApplied(env *command.Env, v *controlpb.VolumeView, written map[string]string) error {
	if v.GetProtection() == nil && policy.NeedsCluster(written) {
		return errors.New(`the labels are stored, but the leader's version has no volume backups or standbys: run "muster swarm upgrade"`)
	}
	if v.GetPauseWarning() != "" && policy.NeedsCluster(written) {
		env.Warn("volume " + name(v) + ": " + command.Printable(v.GetPauseWarning()))
	}
	for _, problem := range append(policy.TornCopies(v.GetProtection(), nil, nil).Warnings(), v.GetProtection().GetProblems()...) {
		env.Warn("volume " + name(v) + ": " + problem)
	}
	for _, warning := range v.GetWarnings() {
		env.Warn(command.Printable(warning))
	}
	return nil
}
