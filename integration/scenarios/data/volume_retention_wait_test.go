package data

import (
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const takesEffect = `takes effect on 2000-01-08, or when an admin runs "muster `

func (o *restoreOperator) backUpThrice(name string) {
	o.T().Helper()
	for range 3 {
		time.Sleep(time.Second)
		o.do("volume backups create " + name)
	}
}

func TestEachWayToShortenARetentionWaits(t *testing.T) {
	const (
		mount  = "source=kv,target=/d,volume-label=muster.backup.keep="
		create = "service create -q --name kv --constraint node.hostname==w1 --mount " + mount
		deploy = "stack deploy -c - s"
	)
	file := func(keep string) string {
		return `{services: {kv: {image: redis, volumes: ["kv:/d"]}}, volumes: {kv: {name: kv, labels: {muster.backup.keep: "` + keep + `"}}}}`
	}
	type step struct{ input, line string }
	for name, tt := range map[string]struct {
		setUp   []step
		shorten step
		warning string
	}{
		"volume": {[]step{{"", create + "9 redis"}}, step{"", "volume update --backup-keep 1 kv"}, takesEffect},
		"mount":  {[]step{{"", create + "9 redis"}}, step{"", "service update -q --mount-add " + mount + "1 kv"}, takesEffect},
		"stack":  {[]step{{file("9"), deploy}}, step{file("1"), deploy}, takesEffect},
		"stack rollback": {
			[]step{{file("1"), deploy}, {file("9"), deploy}}, step{"", "stack rollback s"}, takesEffect,
		},
		"service rollback": {
			[]step{{"", create + "1 redis"}, {"", "service update -q --mount-add " + mount + "9 kv"}}, step{"", "service rollback -q kv"}, takesEffect,
		},
		"removed setting": {
			[]step{{"", create + "1 redis"}, {"", "volume update --backup-keep 9 kv"}}, step{"", "volume update --backup-keep default kv"}, takesEffect,
		},
	} {
		t.Run(name, func(t *testing.T) {
			withRestores(t, 1, func(o *restoreOperator) {
				for _, s := range tt.setUp {
					o.RunWithInput("m1", s.input, s.line, 0, "")
				}
				o.awaitBackups("kv")
				o.backUpThrice("kv")
				o.RunWithInput("m1", tt.shorten.input, tt.shorten.line, 0, tt.warning)
				o.AwaitFindings("retention-shortened:kv")
				o.do("volume backups create kv")
				o.expectKept("kv", "last last,manual,waiting last,manual,waiting last,manual,waiting last,manual")
				o.muster("volume inspect --pretty kv", 0, "keep last=1\nFormer retention: +daily, keep last=9, until 2000-01-08")
				o.muster("volume inspect -f {{.Protection.BackupKeepAppliesAt}} kv", 0, "^2000-01-08")

				o.muster("volume backups apply-retention kv", 0, "Applied the retention of volume kv")
				o.expectKept("kv", "last last,manual")
				o.AwaitFindings("")
				o.muster("volume backups apply-retention kv", 0, "already applies")
			})
		})
	}
}

func TestOnlyAnAdminEndsTheWaitOfAGroup(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.backUpThrice("data")
		bundle := filepath.Join(o.WorkDir, "ci")
		o.do("user create --role deployer ci", "context export ci "+bundle+" --user ci")
		o.on = "i1"
		o.muster("context import ci "+bundle, 0, "")
		for _, name := range []string{"data", "wal"} {
			o.muster("--context ci volume update --backup-keep 1 "+name, 0, takesEffect+"volume backups apply-retention "+name)
		}
		o.muster("--context ci volume backups apply-retention data", 1, "manage cluster")
		o.on = "m1"
		o.muster("volume backups apply-retention nope", 1, "no volume")
		o.AwaitFindings("retention-shortened:data retention-shortened:wal")
		o.muster("volume backups apply-retention data", 0, "volume data.*volume wal")
		o.expectKept("data", "last last,manual")
		o.expectKept("wal", "last last,manual")
	})
}

func TestShorterScheduleWaitsAcrossLeaders(t *testing.T) {
	withRestores(t, 3, func(o *restoreOperator) {
		set := "swarm backup schedule set --volumes --keep 1 -R key.pub " + filepath.Join(o.WorkDir, "bucket")
		files := func() int { return len(strings.Fields(o.muster("swarm backup ls --format {{.Name}}", 0, ""))) }
		for range 3 {
			time.Sleep(time.Second)
			o.do("swarm backup schedule run")
		}
		before := files()
		o.do("swarm backup schedule rm") // does not discard the former retention
		o.muster(set, 0, takesEffect+"swarm backup schedule apply-retention")
		o.TransferLeadership(o.T().Context())
		o.do("swarm backup schedule run")
		if got := files(); got != before+2 {
			o.T().Fatalf("%d files are left of %d", got, before+2)
		}
		o.muster("swarm backup schedule show", 0, "Former retention: +daily, keep all, until 2000-01-08")
		o.muster("findings", 0, "of the cluster's backups")
		o.muster("findings", 0, "backups of volume data")

		o.muster("swarm backup schedule apply-retention", 0, "volume data.*volume wal.*the cluster's backups")
		if got := files(); got != 1 {
			o.T().Errorf("%d files are left, want 1", got)
		}
		o.expectKept("data", "last last,manual")
		o.AwaitFindings("")
		o.muster("swarm backup schedule apply-retention", 0, "already applies")
	})
}
