package data

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/task/oneoff"
)

func TestSnapshotsAndStandbysReportAMismatch(t *testing.T) {
	withReleasedStack(t, func(o *restoreOperator) {
		o.do("node update --availability active w2", "volume update --standby w2 --standby-interval 1d shop_data", "volume snapshot create --name s shop_data")
		time.Sleep(time.Minute)
		o.do("service scale shop_web=2", "service update -q --image nginx:3 shop_web", "service rollback -q shop_web")
		o.expectMatch(o.output("backup restore --dry-run shop_data s", 0, ""))
		o.expectMatch(o.output("backup restore --dry-run shop_data standby", 0, ""))
		o.release()
		const differences = " does not match.*secret password had another value.*shop_web ran nginx:1 instead of nginx:2"
		o.output("backup restore --dry-run shop_data standby", 0, "the standby"+differences)
		o.output("backup restore --dry-run shop_data s", 0, "the snapshot"+differences)
		o.output("volume snapshot restore -f shop_data s", 0, "the snapshot"+differences)
	})
}

func TestMismatchesAndDestinationErrorsRespectScopes(t *testing.T) {
	withReleasedStack(t, func(o *restoreOperator) {
		ctx, first := o.T().Context(), o.Repositories.Backups("/shop_data")[0].GetId()
		o.do("volume snapshot create --name s shop_data")
		o.release()
		o.do("volume backups restore -f shop_data " + first)
		owner := scenario.ConnectUser(ctx, o.Cluster, "owner", "deployer,stack=shop")
		defer owner.Close()
		reader := scenario.ConnectUser(ctx, o.Cluster, "reader", "viewer,name=shop_data")
		defer reader.Close()
		for _, call := range []string{"ListRestores", `GetVolume name:"shop_data"`, "ListVolumes", `ListVolumeSnapshots name:"shop_data"`} {
			owner.Expect(ctx, call, scenario.Succeeds, "shop_web ran nginx:1", "!password")
			reader.Expect(ctx, call, scenario.Succeeds, "does not match", "!password", "!shop_web", "!nginx")
		}
		o.Repositories.Fail(errors.New("secret bucket-key contains no access key"))
		reader.Expect(ctx, "ListExposures", scenario.Succeeds, "cannot be read", "!bucket-key")
		o.output("backup status", 0, "bucket-key")
	})
}

// The other service of the stack is older than the copies, but it has not written their data.
func TestCopiesFromBeforeTheirServiceReportAMismatch(t *testing.T) {
	withReleasedStack(t, func(o *restoreOperator) {
		o.do("node update --availability active w2", "volume update --standby w2 --standby-interval 1d shop_data", "volume snapshot create --name s shop_data")
		time.Sleep(time.Minute)
		o.do("service rm shop_db")
		o.backUpLater("shop_data")
		backups := strings.Fields(o.muster("volume backups ls -q shop_data", 0, ""))
		for _, earlier := range backups[:len(backups)-1] {
			o.do("volume backups rm --force shop_data " + earlier)
		}
		time.Sleep(time.Second)
		o.RunWithInput("m1", releasedStack, "stack deploy -c - shop", 0, "")
		for kind, point := range map[string]string{"snapshot": "s", "standby": "standby", "backup": backups[len(backups)-1]} {
			o.output("backup restore --dry-run shop_data "+point, 0, "the "+kind+` does not match its services \(service shop_db was created later\)`)
		}
	})
}

// A service without a stack leaves no definition, so the last record can be older than the data.
func TestMismatchFromAnEarlierRecordMayBeOutdated(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		const doubt = "ignore this if they preceded the removal of the services"
		const create = "service create -q --name solo --constraint node.hostname==w1 --mount source=solo,target=/d "
		o.do(create+"nginx:1", "volume backups create solo", "service update -q --image nginx:2 solo")
		if out := o.output("backup restore --dry-run solo", 0, "does not match"); strings.Contains(out, doubt) {
			t.Errorf("a backup's own record is doubted: %s", out)
		}
		o.do("service rm solo")
		o.backUpLater("solo")
		o.do(create + "nginx:2")
		o.output("backup restore --dry-run solo", 0, "does not match.*solo ran nginx:1 instead of nginx:2.*"+doubt)
	})
}

// The backup that follows a restore has the restored data, on which the current release has not run.
func TestBackupAfterARestoreKeepsTheMismatch(t *testing.T) {
	const mismatch = "does not match.*secret password had another value.*shop_web ran nginx:1 instead of nginx:2"
	restore := func(o *restoreOperator) (newest string) {
		first := o.Repositories.Backups("/shop_data")[0].GetId()
		o.release()
		o.output("volume backups restore -f shop_data "+first, 0, mismatch)
		time.Sleep(time.Minute)
		backups := o.Repositories.Backups("/shop_data")
		if newest = backups[len(backups)-1].GetId(); newest == first {
			o.T().Fatal("the restored copy has no backup")
		}
		return newest
	}
	t.Run("the advised command deploys the restored release", func(t *testing.T) {
		withReleasedStack(t, func(o *restoreOperator) {
			newest := restore(o)
			o.output("backup status", 0, "does not match the current release")
			o.do(o.advisedDeploy("backup restore -y shop_data "+newest, "shop_data") + " -y")
			o.expectMatch(o.output("backup restore --dry-run shop_data "+newest, 0, ""))
		})
	})
	t.Run("a second recovery has the repaired services", func(t *testing.T) {
		withReleasedStack(t, func(o *restoreOperator) {
			o.do(o.advisedDeploy("backup restore -y shop_data "+restore(o), "shop_data") + " -y")
			time.Sleep(2 * time.Minute)
			o.RunWithInput("m1", strings.Replace(releasedStack, "nginx:1", "nginx:3", 1), "stack deploy --on-drift overwrite -c - shop", 0, "")
			time.Sleep(time.Minute)
			o.loseAll()
			o.on = "i1"
			o.muster("backup restore --yes -i key ./bucket", 0, "shop_web ran nginx:1 instead of nginx:3")
		})
	})
	t.Run("a removal keeps the current release", func(t *testing.T) {
		withReleasedStack(t, func(o *restoreOperator) {
			restore(o)
			o.do("stack rm shop")
			o.backUpLater("shop_data")
			o.RunWithInput("m1", strings.Replace(releasedStack, "nginx:1", "nginx:2", 1), "stack deploy -c - shop", 0, "")
			o.expectMatch(o.output("backup restore --dry-run shop_data", 0, ""))
		})
	})
	t.Run("a later empty copy has the current release", func(t *testing.T) {
		withReleasedStack(t, func(o *restoreOperator) {
			restore(o)
			time.Sleep(time.Hour)
			o.do("service scale shop_db=0", "node update --availability pause w1", "node update --availability active w2")
			o.do("volume choose --empty shop_data", "service scale shop_db=1")
			time.Sleep(time.Minute)
			backups := o.Repositories.Backups("/shop_data")
			o.expectMatch(o.output("backup restore --dry-run shop_data "+backups[len(backups)-1].GetId(), 0, ""))
		})
	})
	t.Run("the next backup has the current release", func(t *testing.T) {
		withReleasedStack(t, func(o *restoreOperator) {
			restore(o)
			o.output("backup restore --dry-run shop_data", 0, mismatch)
			o.do("swarm backup schedule run")
			o.expectMatch(o.output("backup restore --dry-run shop_data", 0, ""))
		})
	})
}

func TestOneOffTaskIsNotPartOfARecord(t *testing.T) {
	const job = "shop_web" + oneoff.Infix + "abcdef"
	for name, commands := range map[string][]string{
		"it ends before the removal": {"service rm " + job, "stack rm shop"},
		"it runs at the removal":     {"stack rm shop"},
		"it runs at a backup":        {"volume backups create shop_data", "service rm " + job, "stack rm shop"},
	} {
		t.Run(name, func(t *testing.T) {
			withReleasedStack(t, func(o *restoreOperator) {
				o.release()
				o.do("service create -d --name " + job + " --label " + oneoff.Label + "=shop_web nginx true")
				time.Sleep(time.Second)
				o.do(commands...)
				o.backUpLater("shop_data")
				o.RunWithInput("m1", strings.Replace(releasedStack, "nginx:1", "nginx:2", 1), "stack deploy -c - shop", 0, "")
				o.expectMatch(o.output("backup restore --dry-run shop_data", 0, ""))
			})
		})
	}
}
