package data

import (
	"testing"
	"time"

	"github.com/muster/muster/internal/volume/project"
)

// pathVolumes returns the volumes of a stack that mounts ./data and ./app.db.
func pathVolumes(stack string) []string {
	return []string{project.VolumeName(stack, "data", false), project.VolumeName(stack, "app.db", true)}
}

func TestCopyOfAProjectsDataHasTheNameThatADeployExpects(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.setServices("", "./data:/data ./app.db:/app.db; deploy: {placement: {constraints: [node.hostname==w1]}}")
		expectAdopted := func(stack string) {
			t.Helper()
			o.muster("stack deploy --plan "+stack, 0, `app.db is volume \S+\n./data is volume \S+\n`)
			o.expectContent("w1", "orders", pathVolumes(stack)...)
		}
		o.do("stack deploy shop")
		o.fill("w1", "orders", pathVolumes("shop")...)
		o.do("volume backups create "+pathVolumes("shop")[0], "swarm backup schedule run", "backup restore -y --to staging shop")
		expectAdopted("staging")
		o.do("stack deploy staging", "backup restore -y --source bucket -i key --to foreign shop")
		expectAdopted("foreign")

		o.removeShop("shop")
		o.do("backup restore -y --to renamed shop")
		expectAdopted("renamed")
		o.do("stack deploy shop", "backup restore -y --removed shop")
		expectAdopted("shop")
	})
}

func TestRenamedStackKeepsThePolicyOfItsVolumes(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.do("stack rm shop")
		time.Sleep(time.Minute)
		o.fill("w1", "last", volumesOfShop("shop")...)
		for _, name := range volumesOfShop("shop") { // these backups have no definition
			o.do("volume backups create " + name)
		}
		o.do("backup restore -y --to store shop")
		o.deployShop("store", "first")
		o.expectContent("w1", "last", volumesOfShop("store")...)
	})
}

func TestRestoreOfAStackNamesItsAdoptedVolumes(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.do("backup restore -y --to staging_log shop_log")
		o.deployShop("staging", "first")
		o.backUpShop("staging", "trials")
		for _, options := range []string{"--to trial", "", "--lost"} {
			o.expect(0, "backup restore --dry-run "+options+" staging", "volume staging_log belongs to no stack")
		}
	})
}

func TestRedeployWarnsOfManualChangesThatItOverwrites(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.RunWithInput("m1", "second", "secret update shop_password -", 0, "")
		o.expect(0, "backup restore --dry-run --redeploy shop", "manual changes of secret shop_password.*does not bring them back")
	})
}

func TestInterruptedReturnOfAStackCanBeFinished(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.removeShop("shop")
		o.do("volume backups restore shop_data", "volume backups create shop_data") // the first capture is back, without a service
		o.do("backup restore -y --removed --redeploy shop")
		o.awaitTaskOn("shop_db", "w1")
		o.expectContent("w1", "orders", volumesOfShop("shop")...)
		o.expectPassword("shop", "first")
	})
}
