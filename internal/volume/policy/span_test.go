package policy_test

import (
	"strings"
	"testing"

	"github.com/muster/muster/internal/volume/policy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// resolved returns the policy of a volume with a schedule, and a retention unless it is empty.
func resolved(t *testing.T, cluster *clusterpb.BackupSpec, schedule, keep string) *clusterpb.VolumeProtection {
	t.Helper()
	settings := map[string]string{policy.BackupLabel: schedule}
	if keep != "" {
		settings[policy.KeepLabel] = keep
	}
	p, err := policy.Parse(settings)
	if err != nil {
		t.Fatal(err)
	}
	policy.Resolve(p, settings, cluster)
	return p
}

func TestShorterPeriodKeepsTheDefaultSpan(t *testing.T) {
	for _, tt := range []struct{ cluster, own, keep, want string }{
		{"@daily", "hourly", "", "last=14,daily=14"},
		{"0 3 * * *", "*/10 * * * *", "", "last=14,daily=14"},
		{"0 3 * * 1-5", "hourly", "", "last=14,daily=20"},
		{"@every 6h", "hourly", "", "last=14,hourly=84"},
		{"@weekly", "daily", "", "last=14,weekly=14"},
		{"@monthly", "daily", "", "last=14,monthly=14"},
		{"@every 36500d", "daily", "", "last=14,yearly=1399"},
		{"0 3 * * *", "daily", "", "last=14"},
		{"@daily", "weekly", "", "last=14"},
		{"@daily", "hourly", "14", "last=14"},
	} {
		p := resolved(t, &clusterpb.BackupSpec{Schedule: tt.cluster, Keep: 14}, tt.own, tt.keep)
		if got := policy.FormatRetention(p.GetRetention()); got != tt.want {
			t.Errorf("%v: keeps %s", tt, got)
		}
	}
}

func TestShortening(t *testing.T) {
	cluster := &clusterpb.BackupSpec{Schedule: "@daily", Keep: 14}
	for _, tt := range []struct{ from, fromKeep, to, toKeep, want string }{
		{"daily", "14", "hourly", "14", "from 14 days to 14 hours, and the older ones will be deleted: to prevent that, keep last=14,daily=14"},
		{"weekly", "", "daily", "", "from 98 days to 14 days"},
		{"daily", "all", "daily", "", "from all backups to 14 days"},
		{"hourly", "1", "@every 5m", "1", "to 5m0s"},
		{"daily", "", "hourly", "", ""},
		{"daily", "daily=7", "hourly", "daily=7", ""},
		{"daily", "all", "hourly", "all", ""},
		{"daily", "14", "off", "14", ""},
		{"hourly", "14", "daily", "14", ""},
	} {
		got := policy.Shortening(resolved(t, cluster, tt.from, tt.fromKeep), resolved(t, cluster, tt.to, tt.toKeep))
		if !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%v: %q", tt, got)
		}
	}
}
