// Package policy has the rules for the backups, standbys and snapshots of a volume. The settings are labels, because
// every interface can already write those. See ../DESIGN.md.
package policy

import (
	"maps"
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// The labels of a volume, or of a service's mount.
const (
	BackupLabel   = "muster.backup"
	KeepLabel     = "muster.backup.keep"
	ShrinkLabel   = "muster.backup.shrink"
	StandbyLabel  = "muster.standby"
	IntervalLabel = "muster.standby.interval"
	MaxPauseLabel = "muster.snapshot.max-pause"

	// An earlier release rejects these labels, because of their prefix, instead of storing them without effect.
	FailoverAfterLabel  = "muster.standby.failover-after"
	FailoverMaxAgeLabel = "muster.standby.failover-max-age"

	TestLabel        = "muster.backup.test"
	TestServiceLabel = "muster.backup.test.service"
)

// Off disables the feature of BackupLabel, StandbyLabel, FailoverAfterLabel or TestLabel.
const Off = "off"

// External is like Off for BackupLabel, and declares that another tool backs up the volume. It never starts empty.
const External = "external"

// IsBackupOff reports whether a value of BackupLabel excludes a volume from backups.
func IsBackupOff(value string) bool { return value == Off || value == External }

// MayStartEmpty reports whether "backup restore" may continue without a lost volume that has no backup.
func MayStartEmpty(p *clusterpb.VolumeProtection) bool {
	return p.GetBackupOff() && !p.GetBackupExternal()
}

// Auto lets the leader select the node of StandbyLabel, unless a node has that name.
const Auto = "auto"

// IsSetting reports whether a label is one of the settings, or a misspelling that [Parse] rejects.
func IsSetting(key string) bool {
	const prefix = "muster."
	if len(key) < len(prefix) || !strings.EqualFold(key[:len(prefix)], prefix) {
		return false
	}
	topic, _, _ := strings.Cut(strings.ToLower(key[len(prefix):]), ".")
	return slices.ContainsFunc([]string{"backup", "standby", "snapshot", "max-pause", "failover"}, func(known string) bool {
		return strings.HasPrefix(topic, known) || isTypo(topic, known)
	})
}

// isTypo reports whether two words differ only in one place, by at most two letters.
func isTypo(a, b string) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return max(len(a), len(b)) <= 2
}

// Settings returns the settings among sets of labels, or nil if there are none. Later sets take precedence.
func Settings(sets ...map[string]string) (settings map[string]string) {
	for _, labels := range sets {
		for key, value := range labels {
			if !IsSetting(key) {
				continue
			}
			if settings == nil {
				settings = make(map[string]string)
			}
			settings[key] = value
		}
	}
	return settings
}

// Changed returns the settings of next that old lacks, or has with another value.
func Changed(old, next map[string]string) map[string]string {
	changed := Settings(next)
	maps.DeleteFunc(changed, func(key, value string) bool {
		was, ok := old[key]
		return ok && was == value
	})
	return changed
}

// Replace returns a copy of labels that has the given settings instead of its own.
func Replace(labels, settings map[string]string) map[string]string {
	next := maps.Collect(maps.All(labels))
	maps.DeleteFunc(next, func(key, _ string) bool { return IsSetting(key) })
	maps.Copy(next, settings)
	return next
}

// NeedsCluster reports whether labels request a backup, a backup test or a standby.
func NeedsCluster(labels map[string]string) bool {
	return Tested(labels) || FailsOver(labels) || !IsBackupOff(labels[BackupLabel]) && labels[BackupLabel]+labels[KeepLabel] != "" ||
		labels[StandbyLabel] != Off && labels[StandbyLabel]+labels[IntervalLabel] != ""
}
