package data

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// dependentShopFile has the volumes of [shopFile], and a service that waits for its database.
const dependentShopFile = `
services:
  db:
    image: "redis:7"
    volumes: ["data:/d", "log:/l"]
    secrets: [password]
    healthcheck: {test: [CMD, ping], interval: 1s, start_period: 1h}
    deploy: {placement: {constraints: [node.hostname==w1]}}
  web:
    image: nginx
    volumes: ["files:/f"]
    depends_on: {db: {condition: service_healthy}}
    deploy: {placement: {constraints: [node.hostname==w1]}}
volumes: {data: {}, log: {}, files: {}}
secrets: {password: {file: password.txt}}
`

func (o *restoreOperator) deployDependentShop(name, password string) {
	o.T().Helper()
	o.must(os.WriteFile(filepath.Join(o.WorkDir, "password.txt"), []byte(password), 0o600))
	o.must(os.WriteFile(filepath.Join(o.WorkDir, "shop.yaml"), []byte(dependentShopFile), 0o600))
	o.muster("stack deploy -c shop.yaml "+name, 0, "")
}

// withDependentShop runs f while the volumes of the stack shop contain "current", and their backups contain "orders".
func withDependentShop(t *testing.T, f func(o *restoreOperator)) {
	t.Helper()
	withRestores(t, 1, func(o *restoreOperator) {
		o.Script("redis:7", executortest.Behaviour{HealthyAfter: 10 * time.Second})
		o.deployDependentShop("shop", "first")
		o.backUpShop("shop", "orders")
		o.fill("w1", "current", volumesOfShop("shop")...)
		f(o)
	})
}

// interrupt cancels a command while it downloads the first volume of the stack shop, and returns its standard error.
func (o *restoreOperator) interrupt(line string) string {
	o.T().Helper()
	o.Repositories.Delay(time.Minute)
	ctx, cancel := context.WithTimeout(o.T().Context(), time.Hour)
	defer cancel()
	go func() {
		for ctx.Err() == nil && restorePhase(o.State(), "shop_data") != volume.RestoreDownloading {
			time.Sleep(time.Second)
		}
		cancel()
	}()
	r := o.Nodes[o.on].Muster(ctx, strings.Fields(line)...)
	if r.Status != 130 {
		o.T().Fatalf("%s: %+v, want an interruption", line, r)
	}
	return r.Err
}

// runPrinted runs the commands that match a pattern in the output of another command.
func (o *restoreOperator) runPrinted(output, pattern string) {
	o.T().Helper()
	commands := regexp.MustCompile("muster ("+pattern+")").FindAllStringSubmatch(output, -1)
	if len(commands) == 0 {
		o.T().Fatalf("no command matches %s in:\n%s", pattern, output)
	}
	for _, command := range commands {
		o.RunWithInput(o.on, "y\n", command[1], 0, "")
	}
}

func TestStackWithDependenciesIsRestoredAndCopied(t *testing.T) {
	withDependentShop(t, func(o *restoreOperator) {
		o.undoable("backup restore -y shop", "")
		o.expectContent("w1", "orders", volumesOfShop("shop")...)
		o.awaitTaskOn("shop_web", "w1")

		o.deployDependentShop("staging", "first")
		o.fill("w1", "trials", volumesOfShop("staging")...)
		undo := o.undoable("backup restore -y --to staging shop", "")
		o.expectContent("w1", "orders", volumesOfShop("staging")...)
		o.awaitTaskOn("staging_web", "w1")

		o.Script("redis:7", executortest.Behaviour{Failing: "ping"})
		undo()
		o.expectContent("w1", "trials", volumesOfShop("staging")...)
	})
}

func TestStackIsRestoredWhileItsDatabaseCrashes(t *testing.T) {
	withDependentShop(t, func(o *restoreOperator) {
		o.Script("redis:7", executortest.Behaviour{Failing: "ping", ExitAfter: time.Second, Exit: executor.Exit{Code: 1}})
		o.do("service scale -d shop_db=0")
		time.Sleep(time.Minute)
		o.do("service scale -d shop_db=1")
		time.Sleep(time.Minute)
		o.undoable("backup restore -y shop", "shop_web.1 serves now.*waiting for shop_db to be healthy")
		o.expectContent("w1", "orders", volumesOfShop("shop")...)
		o.Script("redis:7", executortest.Behaviour{})
		o.Within(10*time.Minute, "shop_web to serve", func() bool { return len(o.Serving("shop_web")) > 0 })
	})
}

func TestRestoreThatWouldStrandAServiceChangesNothing(t *testing.T) {
	withDependentShop(t, func(o *restoreOperator) {
		o.do("service rm shop_db")
		time.Sleep(time.Minute)
		const want = "shop_web.* could not start again.*no such service"
		o.muster("backup restore -y shop", 1, want)
		o.do("volume snapshot create --name s shop_data", "volume snapshot create --name s shop_files")
		o.fill("w1", "newest", volumesOfShop("shop")...)
		o.muster("backup restore -y shop", 1, want)
		o.expectContent("w1", "newest", volumesOfShop("shop")...)
	})
}

func TestInterruptedRestoreOfAStackContinues(t *testing.T) {
	withDependentShop(t, func(o *restoreOperator) {
		output := o.interrupt("backup restore -y shop")
		o.muster("backup restore --status", 0, "")
		o.expectContent("w1", "orders", volumesOfShop("shop")...)
		o.runPrinted(output, `backup restore \S+ before-restore\S+`)
		o.expectContent("w1", "current", volumesOfShop("shop")...)
	})
}

func TestInterruptedRestoreNamesTheRemainingDeploy(t *testing.T) {
	withDependentShop(t, func(o *restoreOperator) {
		o.removeShop("shop")
		output := o.interrupt("backup restore -y shop")
		o.runPrinted(output, `backup restore --(status|definition-only shop \w+)`)
		o.awaitTaskOn("shop_web", "w1")
		o.expectContent("w1", "orders", volumesOfShop("shop")...)
	})
}

func TestFailedRestoreOfAStackNamesWhatIsLeft(t *testing.T) {
	withDependentShop(t, func(o *restoreOperator) {
		o.Repositories.Damage("/shop_log")
		for line, want := range map[string]string{
			"shop":              `(?s)restore shop_files before-restore.*to restore shop_data, shop_log, run "muster backup restore shop_data \w+"`,
			"--to staging shop": `(?s)volume rm staging_data.*to restore staging_data, staging_log, run "muster backup restore --to staging shop \w+,\w+"`,
		} {
			r := o.Nodes["m1"].Muster(o.T().Context(), strings.Fields("backup restore -y "+line)...)
			if r.Status != 1 || !regexp.MustCompile(want).MatchString(r.Err) {
				o.T().Errorf("%s: %+v, want %s", line, r, want)
			}
		}
		o.expectContent("w1", "current", "shop_data", "shop_log")
		o.expectContent("w1", "orders", "shop_files", "staging_files")
	})
}

func TestRedeployFollowsARestoreThatLeavesTheDatabaseUnhealthy(t *testing.T) {
	withDependentShop(t, func(o *restoreOperator) {
		o.removeShop("shop")
		o.deployDependentShop("shop", "generated")
		o.fill("w1", "initdb", volumesOfShop("shop")...)
		o.Script("redis:7", executortest.Behaviour{Failing: "ping"})
		ctx, cancel := context.WithCancel(o.T().Context())
		defer cancel()
		go func() { // the database accepts only the password of its data
			for ctx.Err() == nil && o.password("shop") != "first" {
				time.Sleep(10 * time.Millisecond)
			}
			o.Script("redis:7", executortest.Behaviour{})
		}()
		undo := o.undoable("backup restore -y --removed --redeploy shop", "muster stack rollback shop")
		o.expectContent("w1", "orders", volumesOfShop("shop")...)
		o.awaitTaskOn("shop_web", "w1")
		undo()
		o.expectContent("w1", "initdb", volumesOfShop("shop")...)
		o.expectPassword("shop", "generated")
	})
}

func TestRedeployWarnsOfANewerRelease(t *testing.T) {
	withDependentShop(t, func(o *restoreOperator) {
		const plan = "backup restore --dry-run --redeploy shop"
		run := func() string { return o.Nodes["m1"].Muster(o.T().Context(), strings.Fields(plan)...).Err }
		if output := run(); strings.Contains(output, "migrate") {
			o.T().Errorf("with the same release: %s", output)
		}
		o.do("service update -q --image redis:7 shop_web")
		o.runPrinted(run(), "service scale shop_web=0")
		if output := run(); strings.Contains(output, "migrate") {
			o.T().Errorf("without a running task: %s", output)
		}
		o.do("backup restore -y --redeploy shop")
		o.awaitTaskOn("shop_web", "w1")
	})
}
