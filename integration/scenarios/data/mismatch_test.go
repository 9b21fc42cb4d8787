package data

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/scenario"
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

// "service rm" keeps no definition, so the last record can be older than the data.
func TestMismatchFromAnEarlierRecordMayBeOutdated(t *testing.T) {
	withReleasedStack(t, func(o *restoreOperator) {
		const doubt = "ignore this if they preceded the removal of the services"
		o.release()
		if out := o.output("backup restore --dry-run shop_data", 0, "does not match"); strings.Contains(out, doubt) {
			t.Errorf("a backup's own record is doubted: %s", out)
		}
		o.do("service rm shop_db shop_web")
		o.backUpLater("shop_data")
		o.RunWithInput("m1", releasedStack, "stack deploy -c - shop", 0, "")
		o.output("backup restore --dry-run shop_data", 0, "does not match.*secret password had another value.*"+doubt)
	})
}
