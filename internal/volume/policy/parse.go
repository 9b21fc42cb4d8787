package policy

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/duration"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/schedule"
	"github.com/muster/muster/proto/volume"
)

// defaultInterval is the time between two rounds of a standby without IntervalLabel.
const defaultInterval = time.Minute

// anonymousLabel marks a volume whose name was generated. Nodes do not report such a volume.
const anonymousLabel = "com.docker.volume.anonymous"

var nodeName = lazyregexp.New(`^\w[\w.-]{0,252}$`)

// Parse returns the valid settings among a volume's labels, and an InvalidArgument error for the first invalid one.
func Parse(labels map[string]string) (p *clusterpb.VolumeProtection, first error) {
	p = &clusterpb.VolumeProtection{}
	for _, key := range slices.Sorted(maps.Keys(Settings(labels))) {
		if err := Set(p, key, labels[key]); err != nil && first == nil {
			first = invalid("label " + text.Quote(key+"="+labels[key]) + ": " + err.Error())
		}
	}
	return p, first
}

// Validate rejects settings that could not apply to the volume v in any cluster.
func Validate(v *clusterpb.VolumeSpec, settings map[string]string) error {
	_, anonymous := v.GetLabels()[anonymousLabel]
	switch _, err := Parse(settings); {
	case err != nil || !NeedsCluster(settings) && settings[MaxPauseLabel] == "":
		return err
	case v.GetName() == "" || anonymous:
		return invalid("an anonymous volume has no backups, standby or snapshots: give it a name")
	case volume.IsExternal(v):
		return invalid("a volume that mounts a file server, device or host directory has no backups, standby or snapshots: protect the data at its source")
	}
	return nil
}

func invalid(message string) error { return errdefs.ErrInvalidArgument.WithMessage(message) }

// Set parses one setting into p. Its error describes the allowed values.
func Set(p *clusterpb.VolumeProtection, key, value string) (err error) {
	switch key {
	case BackupLabel:
		p.BackupExternal = value == External
		if p.BackupOff = IsBackupOff(value); !p.GetBackupOff() {
			p.BackupSchedule, err = parseSchedule(value)
		}
	case KeepLabel:
		p.Retention, err = parseRetention(value)
	case ShrinkLabel:
		if p.AllowShrink = value == "allow"; !p.GetAllowShrink() && value != "hold" {
			return errors.New("use hold or allow")
		}
	case StandbyLabel:
		if !nodeName.MatchString(value) {
			return errors.New("use a node's hostname or ID, auto, or off")
		}
		if value != Off {
			p.Standby = value
		}
	case IntervalLabel:
		p.StandbyInterval, err = parseDuration(value, time.Second, 7*24*time.Hour, "1s to 7d, such as 5m")
	case FailoverAfterLabel:
		if value != Off {
			p.FailoverAfter, err = parseDuration(value, 10*time.Second, 24*time.Hour, "10s to 1d, such as 30s, or off")
		}
	case FailoverMaxAgeLabel:
		p.FailoverMaxAge, err = parseDuration(value, 2*time.Second, 30*24*time.Hour, "2s to 30d, such as 5m")
	case TestLabel:
		err = setTest(p, value)
	case TestServiceLabel:
		err = setTestService(p, value)
	case MaxPauseLabel:
		p.MaxPause, err = parseDuration(value, time.Millisecond, time.Hour, "1ms to 1h, such as 10s")
	default:
		err = fmt.Errorf("unknown setting: use %s, %s, %s, %s, %s, %s, %s, %s or %s",
			BackupLabel, KeepLabel, ShrinkLabel, TestLabel, StandbyLabel, IntervalLabel, FailoverAfterLabel, FailoverMaxAgeLabel, MaxPauseLabel)
	}
	return err
}

func parseSchedule(value string) (string, error) {
	if value = strings.Join(strings.Fields(value), " "); !strings.ContainsAny(value, "@ ") {
		value = "@" + value
	}
	if _, err := schedule.Parse(value, ""); err != nil || value == schedule.Manual {
		return "", errors.New(`use hourly, daily, weekly, monthly, a cron expression such as "30 2 * * *", "@every DURATION", external or off`)
	}
	return value, nil
}

func parseDuration(value string, least, most time.Duration, allowed string) (*durationpb.Duration, error) {
	d, err := duration.Parse(value)
	if err != nil || d < least || d > most {
		return nil, errors.New("use " + allowed)
	}
	return durationpb.New(d), nil
}

// keepAll is the value of KeepLabel that deletes no backup.
const keepAll = "all"

// rule is a field of a retention.
type rule struct {
	name  string
	count *uint32
	// hours is the length of its periods.
	hours float64
}

func rulesOf(r *clusterpb.BackupRetention) []rule {
	return []rule{
		{"last", &r.Last, 0},
		{"hourly", &r.Hourly, 1},
		{"daily", &r.Daily, day},
		{"weekly", &r.Weekly, week},
		{"monthly", &r.Monthly, month},
		{"yearly", &r.Yearly, year},
	}
}

func parseRetention(value string) (*clusterpb.BackupRetention, error) {
	if value == keepAll {
		return nil, nil //nolint:nilnil // a nil retention keeps all backups
	}
	r := &clusterpb.BackupRetention{}
	rules := rulesOf(r)
	for part := range strings.SplitSeq(value, ",") {
		name, number, named := strings.Cut(strings.TrimSpace(part), "=")
		if !named {
			name, number = "last", name
		}
		i := slices.IndexFunc(rules, func(unset rule) bool { return unset.name == name && *unset.count == 0 })
		n, err := strconv.ParseUint(number, 10, 16)
		if i < 0 || err != nil || n == 0 {
			return nil, errors.New("use a count from 1 to 65535, all, or a list of last, hourly, daily, weekly, monthly and yearly, such as daily=7,weekly=4")
		}
		*rules[i].count = uint32(n)
	}
	return r, nil
}

// FormatRetention returns the value of KeepLabel for a retention, which may be nil.
func FormatRetention(r *clusterpb.BackupRetention) string {
	var parts []string
	for _, field := range rulesOf(cmp.Or(r, &clusterpb.BackupRetention{})) {
		if *field.count > 0 {
			parts = append(parts, fmt.Sprintf("%s=%d", field.name, *field.count))
		}
	}
	return cmp.Or(strings.Join(parts, ","), keepAll)
}
