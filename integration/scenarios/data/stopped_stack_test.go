package data

import (
	"crypto/rand"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/internal/volume/project"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// backUpWithoutServices removes the services of shop, and then backs up its volumes, which contain "last".
func (o *restoreOperator) backUpWithoutServices() {
	o.T().Helper()
	o.do("stack rm shop")
	time.Sleep(time.Minute)
	o.fill("w1", "last", volumesOfShop("shop")...)
	for _, name := range volumesOfShop("shop") {
		o.do("volume backups create " + name)
	}
}

// backUpOversizedShop backs up shop with a password that is too large for a definition.
func (o *restoreOperator) backUpOversizedShop() {
	o.T().Helper()
	var password strings.Builder
	for password.Len() < 64<<10 {
		password.WriteString(rand.Text())
	}
	o.deployShop("shop", password.String())
	o.backUpShop("shop", "orders")
}

func TestStackThatWasStoppedBeforeItsLastBackupComesBack(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.deployShop("shop", "second")
		o.backUpShop("shop", "orders")
		o.backUpWithoutServices()
		o.removeShop("shop")
		o.output("backup restore -y shop", 0, "create service shop_db.*while the stack had no services")
		o.awaitTaskOn("shop_db", "w1")
		o.expectPassword("shop", "second")
		o.expectContent("w1", "last", volumesOfShop("shop")...)
	})
}

func TestRestoreOfAStoppedStacksVolumesKeepsItsDefinition(t *testing.T) {
	for name, rotates := range map[string]bool{"one key": false, "after a new key": true} {
		t.Run(name, func(t *testing.T) {
			withShop(t, func(o *restoreOperator) {
				o.deployShop("shop", "second")
				o.backUpShop("shop", "orders")
				o.backUpWithoutServices()
				if rotates {
					o.muster("swarm backup schedule rotate-key", 0, "Backed up volume shop_data")
				}
				o.do("backup restore -y shop_data", "backup restore -y shop_log")
				time.Sleep(time.Minute)
				o.backUpShop("shop", "last")
				o.do("volume backups create shop_log")
				o.removeShop("shop")
				o.do("backup restore -y shop")
				o.expectPassword("shop", "second")
				o.expectContent("w1", "last", volumesOfShop("shop")...)
			})
		})
	}
}

func TestUndoneRestoreOfAStoppedStackLeavesNoOlderDefinition(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.deployShop("shop", "second")
		o.do("stack rm shop")
		time.Sleep(time.Minute)
		o.fill("w1", "last", "shop_data")
		o.runPrinted(o.output("backup restore -y shop_data", 0, ""), `backup restore \S+ before-restore\S+`)
		o.backUpLater("shop_data")
		o.removeShop("shop")
		o.do("backup restore -y shop")
		o.expectContent("w1", "last", "shop_data")
		if o.password("shop") == "first" {
			o.T().Error("the newer data runs with the password of the undone restore")
		}
	})
}

func TestOlderBackupOfOneVolumeDoesNotDefineAStoppedStack(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		first := strings.Fields(o.muster("volume backups ls -q shop_data", 0, ""))[0]
		o.deployShop("shop", "second")
		o.backUpWithoutServices()
		o.do("backup restore -y shop_data " + first)
		time.Sleep(time.Minute)
		o.removeShop("shop")
		o.do("backup restore -y shop")
		if o.password("shop") == "first" {
			o.T().Error("the newer data of shop_files runs with the older definition")
		}
	})
}

func TestRestoredDefinitionOfAStoppedStackHidesNoLaterVolume(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.do("service create -q --name later --constraint node.hostname==w1 --mount source=shop_later,target=/d,volume-label=" + stack.Label + "=shop nginx")
		o.fill("w1", "orders", "shop_later")
		o.do("volume backups create shop_later", "service rm later", "stack rm shop")
		time.Sleep(time.Minute)
		o.do("volume rm shop_later", "backup restore -y shop_data")
		time.Sleep(time.Minute)
		o.do("volume rm shop_data shop_log shop_files")
		time.Sleep(time.Minute)
		o.do("backup restore -y shop")
		o.expectContent("w1", "orders", "shop_later")
	})
}

func TestCopyOfAStoppedStackHasItsDefinitionAndPolicy(t *testing.T) {
	for name, options := range map[string]string{"local": "", "foreign": "--source bucket -i key "} {
		t.Run(name, func(t *testing.T) {
			withShop(t, func(o *restoreOperator) {
				o.backUpWithoutServices()
				o.removeShop("shop")
				o.do("swarm backup schedule run")
				o.output("backup restore -y --to store "+options+"shop", 0, "store_password needs the value that shop_password had.*while the stack had no services")
				o.deployShop("store", "first") // it cannot change the policy of store_files
				o.expectContent("w1", "last", volumesOfShop("store")...)
			})
		})
	}
}

func TestOversizedDefinitionIsNotReplacedByAnOlderOne(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		const redeploy, noDefinition = "backup restore --dry-run --redeploy shop", "does not include the services and secrets"
		o.backUpOversizedShop()
		o.muster(redeploy, 1, noDefinition)
		o.backUpWithoutServices()
		o.muster(redeploy, 1, noDefinition)
	})
}

func TestRestoredStackGetsNoWarningOfAnEarlierCopy(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		expectNoWarning := func(options string) {
			t.Helper()
			if out := o.output("backup restore "+options+" shop", 0, ""); strings.Contains(out, "earlier copy") {
				t.Errorf("%s: %s", options, out)
			}
		}
		o.do("backup restore -y shop")
		o.backUpShop("shop", "orders")
		o.do("swarm backup schedule run")
		expectNoWarning("--dry-run --to staging")
		expectNoWarning("--dry-run --to staging --source bucket -i key")
		o.removeShop("shop")
		expectNoWarning("--dry-run")
		o.deployShop("shop", "generated")
		o.backUpShop("shop", "initdb")
		expectNoWarning("--dry-run --removed")
		o.output("backup restore --dry-run --removed=false --to staging shop", 0, "earlier copy")
	})
}

func TestFileCommandsListTheVolumesOfAStack(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.setServices("", "./data:/data; deploy: {placement: {constraints: [node.hostname==w1]}}")
		name := project.VolumeName("shop", "data", false)
		expectList := func() {
			t.Helper()
			for _, line := range []string{"files shop", "files --backup 0123abcd shop", "fetch shop rows", "fetch --backup 0123abcd shop rows"} {
				o.muster("backup "+line, 1, "shop is a stack.*"+name+` \(\./data\)`)
			}
		}
		o.do("stack deploy shop")
		o.fill("w1", "orders", name)
		o.do("volume backups create " + name)
		expectList()
		o.removeShop("shop")
		expectList()
		o.muster("backup files shpo", 1, "no volume")
		o.muster("backup files "+name, 0, "rows")
	})
}

func TestLostOnlyRestoreFailsWhileAnAdoptedVolumeIsLost(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		const file = `
services:
  db: {image: redis, volumes: ["data:/d"], deploy: {placement: {constraints: [node.hostname!=w1]}}}
  web: {image: nginx, volumes: ["files:/f"]}
volumes: {data: {}, files: {}}
`
		o.do("backup restore -y --node w1 --to shop_files data")
		o.RunWithInput("m1", file, "stack deploy -c - shop", 0, "")
		o.do("volume backups create shop_files")
		o.muster("backup restore --lost -y shop", 0, "No volume of shop is lost")
		o.PowerOff(o.Nodes["w1"])
		o.muster("backup restore --lost -y shop", 1, "volume shop_files is lost.*muster backup restore --lost shop_files")
		o.do("backup restore --lost -y shop_files")
		o.muster("backup restore --lost -y shop", 0, "No volume of shop is lost")
	})
}

func TestBackupOfARemovedStackHasItsLastDeploy(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.deployShop("shop", "second")
		o.do("stack rm shop")
		o.StopGracefully(o.Nodes["m1"])
		o.Restart(o.Nodes["m1"])
		time.Sleep(time.Minute)
		o.backUpShop("shop", "last")
		o.do("volume backups create shop_log")
		time.Sleep(time.Second)
		for set := range state.BackupSets(o.State()) {
			if set.GetRemovedApplication() != nil {
				t.Errorf("after a backup of %s, the state still has the definition", set.GetName())
			}
		}
		o.backUpShop("shop", "last") // these backups refer to the previous ones
		o.do("volume backups create shop_log")
		o.removeShop("shop")
		o.do("backup restore -y shop")
		o.expectPassword("shop", "second")
		o.expectContent("w1", "last", volumesOfShop("shop")...)
	})
}

// Docker's client removes a stack one service at a time.
func TestBackupAfterTheRemovalOfEachServiceHasTheLastDeploy(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.deployShop("shop", "second")
		services := state.StackServices(o.State(), "shop")
		o.do("service rm shop_db")
		o.backUpLater("shop_data")
		o.do("volume backups create shop_log", "service rm shop_web")
		time.Sleep(time.Minute)
		o.backUpShop("shop", "last")
		o.do("volume backups create shop_log")
		o.removeShop("shop")
		o.do("backup restore -y shop")
		o.expectPassword("shop", "second")
		if got := len(state.StackServices(o.State(), "shop")); got != len(services) {
			t.Errorf("the stack has %d services, want %d", got, len(services))
		}
	})
}

func TestLastDefinitionOutlastsChangesOfTheRemainingServices(t *testing.T) {
	withReleasedStack(t, func(o *restoreOperator) {
		o.release()
		o.do("service rm shop_db", "service update -q --force shop_web", "stack rm shop")
		o.backUpLater("shop_data")
		o.do("backup restore -y --redeploy shop", "service inspect shop_db")
		o.expectMounted("/run/secrets/password", "new")
	})
}

func TestLastDefinitionOmitsAServiceThatWasRemovedBeforeItsStack(t *testing.T) {
	for name, change := range map[string]string{"the database has changed": "shop_db", "only that service has changed": "shop_web"} {
		t.Run(name, func(t *testing.T) {
			withReleasedStack(t, func(o *restoreOperator) {
				time.Sleep(time.Second)
				o.do("service update -q --env-add RELEASE=2 "+change, "service rm shop_web", "stack rm shop")
				o.backUpLater("shop_data")
				o.do("backup restore -y --redeploy shop", "service inspect shop_db")
				o.muster("service inspect shop_web", 1, "")
			})
		})
	}
}

func TestPrintedCommandDeploysThePasswordOfARemovedStack(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.deployShop("shop", "second")
		o.backUpWithoutServices()
		backups := strings.Fields(o.muster("volume backups ls -q shop_data", 0, ""))
		o.deployShop("shop", "third")
		o.do(o.advisedDeploy("backup restore -y shop_data "+backups[len(backups)-1], "shop_data") + " -y")
		o.expectPassword("shop", "second")
	})
}

func TestRetentionDoesNotExposeAnOlderDefinition(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.do("volume backups create --name early shop_data")
		o.do("swarm backup schedule set --volumes --keep 1 -R key.pub "+filepath.Join(o.WorkDir, "bucket"), "swarm backup schedule apply-retention")
		o.deployShop("shop", "second")
		o.backUpWithoutServices()
		o.backUpLater("shop_data")
		o.backUpLater("shop_data")
		time.Sleep(time.Minute)
		o.muster("volume backups ls shop_data", 0, "definition")
		backups := strings.Fields(o.muster("volume backups ls -q shop_data", 0, ""))
		o.deployShop("shop", "third")
		o.do(o.advisedDeploy("backup restore -y shop_data "+backups[len(backups)-1], "shop_data") + " -y")
		o.expectPassword("shop", "second")
	})
}

func TestNewDestinationGetsTheDefinitionOfARemovedStack(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.deployShop("shop", "second")
		o.do("stack rm shop")
		time.Sleep(time.Minute)
		o.do("swarm backup schedule set --volumes -R key.pub " + filepath.Join(o.WorkDir, "other"))
		o.removeShop("shop")
		o.do("backup restore -y shop")
		o.expectPassword("shop", "second")
	})
}

func TestDefinitionOfARemovedStackIsDeletedIfNoBackupNeedsIt(t *testing.T) {
	for name, change := range map[string]func(o *restoreOperator){
		"deployed again":                       func(o *restoreOperator) { o.deployShop("shop", "third") },
		"volume removed without a destination": func(o *restoreOperator) { o.do("swarm backup schedule rm", "volume rm shop_data") },
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, func(o *restoreOperator) {
				o.deployShop("shop", "second")
				o.do("stack rm shop")
				time.Sleep(time.Minute)
				change(o)
				time.Sleep(time.Second)
				if set, _ := state.BackupSet(o.State(), "shop_data"); set.GetRemovedApplication() != nil {
					o.T().Error("the state still has the definition")
				}
			})
		})
	}
}
