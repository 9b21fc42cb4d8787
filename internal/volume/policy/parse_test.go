package policy_test

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/volume/policy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func parse(label string) (*clusterpb.VolumeProtection, error) {
	key, value, _ := strings.Cut(label, "=")
	return policy.Parse(map[string]string{"muster." + key: value})
}

func TestParse(t *testing.T) {
	for label, text := range map[string]string{
		"backup=daily":                    `backup_schedule:"@daily"`,
		"backup=@every 6h":                `backup_schedule:"@every 6h"`,
		"backup=30  2 * * *":              `backup_schedule:"30 2 * * *"`,
		"backup=off":                      `backup_off:true`,
		"backup.keep=3, daily=7,yearly=1": `retention{last:3 daily:7 yearly:1}`,
		"backup.keep=all":                 ``,
		"standby=w2.example.com":          `standby:"w2.example.com"`,
		"standby=off":                     ``,
		"standby.interval=1d":             `standby_interval{seconds:86400}`,
		"standby.failover-after=10s":      `failover_after{seconds:10}`,
		"standby.failover-after=off":      ``,
		"standby.failover-max-age=5m":     `failover_max_age{seconds:300}`,
		"snapshot.max-pause=2s":           `max_pause{seconds:2}`,
		"backup.test=pg_isready":          `backup_test:true backup_test_command:"pg_isready"`,
		"backup.test=True":                `backup_test:true`,
		"backup.test=false":               ``,
		"backup.test=OFF":                 ``,
		"access=team":                     ``,
		"backend=x":                       ``,
		"kube.static=true":                ``,
	} {
		want := &clusterpb.VolumeProtection{}
		if err := prototext.Unmarshal([]byte(text), want); err != nil {
			t.Fatal(err)
		}
		if got, err := parse(label); err != nil || !proto.Equal(got, want) {
			t.Errorf("%s: %v, %v; want %v", label, got, err, want)
		}
	}
}

func TestInvalidSettingHasNoEffect(t *testing.T) {
	for _, label := range []string{
		"backup=", "backup=true", "backup=manual", "backup=0 0 31 2 *", "backups=daily", "bakup=daily", "Backup=daily", "stnadby=w1",
		"backup-keep=1", "backup.keep=0", "backup.keep=1,2", "backup.keep=3,dayly=7", "backup.keep=-1", "standby=", "standby={{.Node.ID}}",
		"standby.interval=0s", "standby.interval=5", "snapshot.pre=sync", "snapshot.max-pause=2h",
		"standby.failover-after=9s", "standby.failover-after=", "standby.failover-max-age=off", "failover.after=30s", "failover-after=30s",
	} {
		if got, err := parse(label); !errdefs.IsInvalidArgument(err) || proto.Size(got) > 0 {
			t.Errorf("%s: %v, %v", label, got, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("backup.keep=3,daily=7")
	f.Add("backup=@every 1h")
	f.Fuzz(func(t *testing.T, label string) {
		p, _ := parse(label)
		again, err := parse("backup.keep=" + policy.FormatRetention(p.GetRetention()))
		if err != nil || !proto.Equal(again.GetRetention(), p.GetRetention()) {
			t.Errorf("%v became %v: %v", p, again, err)
		}
	})
}
