package data

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
)

var definitionAdvice = regexp.MustCompile(`(?m)^ +muster (backup restore --definition-only .*)$`)

// advisedDeploy runs a restore, and returns the command in its warning about a volume.
func (o *restoreOperator) advisedDeploy(line, name string) string {
	o.T().Helper()
	r := o.Nodes[o.on].Muster(o.T().Context(), strings.Fields(line)...)
	warning := regexp.MustCompile(`(?s)volume ` + name + `[^\n]* (does not match|has an older backup).*`).FindString(r.Err)
	advice := definitionAdvice.FindStringSubmatch(warning)
	if r.Status != 0 || advice == nil {
		o.T().Fatalf("%s: %+v, want a command for %s", line, r, name)
	}
	return advice[1]
}

// expectMounted checks the value that shop_db reads from a path.
func (o *restoreOperator) expectMounted(path, want string) {
	o.T().Helper()
	db, _ := o.State().ServiceByName("shop_db")
	ref := pod.Main(db.GetSpec().GetTask()).GetFiles()[0]
	used := file.Resolved(db.GetFiles(), ref)
	if got, _ := o.State().FileContent(used.GetFileId(), used.GetRevision()); string(got) != want || file.Path(ref) != path {
		o.T().Errorf("%s contains %q, want %q in %s", file.Path(ref), got, want, path)
	}
}

func TestPrintedCommandMatchesARecoveredStackToItsData(t *testing.T) {
	withReleasedStack(t, func(o *restoreOperator) {
		o.release()
		o.do("service create -q --name other --secret password nginx", "swarm backup -R key.pub bucket/cluster.age")
		o.loseAll()
		o.on = "i1"
		command := o.advisedDeploy("backup restore --yes -i key bucket/cluster.age", "shop_data")
		o.expectMounted("/run/secrets/password", "new")
		o.fill("i1", "written since", "shop_data")
		o.muster(command, 1, "not confirmed")

		undo := o.undoable(command+" -y", "create secret shop_restored.password.*muster stack rollback shop")
		o.expectMounted("/run/secrets/password", "old")
		o.muster("service ls", 0, "shop_web .*nginx:1")
		o.expectContent("i1", "written since", "shop_data")
		o.expectMatch(o.output("backup restore --dry-run shop_data "+strings.Fields(command)[4], 0, ""))
		if other, _ := o.State().ServiceByName("other"); other.GetFiles()[0].GetRevision() != 2 {
			o.T().Errorf("the external secret was changed: %v", other.GetFiles())
		}
		undo()
		o.expectMounted("/run/secrets/password", "new")
		o.muster("service ls", 0, "shop_web .*nginx:2")
		o.expectContent("i1", "written since", "shop_data")
	})
}

func TestEachCaptureHasItsOwnDefinition(t *testing.T) {
	for name, line := range map[string]string{"in place": "backup restore -y shop", "redeploy": "backup restore -y --redeploy shop"} {
		t.Run(name, func(t *testing.T) {
			withShop(t, func(o *restoreOperator) {
				o.deployShop("shop", "second")
				o.backUpLater("shop_files")
				command := o.advisedDeploy(line, "shop_data")
				o.RunWithInput("m1", "manual", "secret update shop_password -", 0, "")
				time.Sleep(time.Minute)

				undo := o.undoable(command+" -y", "the data of shop_files is not from this backup")
				o.expectPassword("shop", "first")
				undo()
				o.expectPassword("shop", "manual")
			})
		})
	}
}

func TestBackupWithoutADefinitionNamesAnotherRemedy(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.backUpOversizedShop()
		o.do("service rm shop_db shop_web")
		time.Sleep(time.Minute)
		o.do("volume backups create shop_files")
		backups := o.Repositories.Backups("/shop_files")
		id := backups[len(backups)-1].GetId()
		o.deployShop("shop", "second")
		o.do("service update -q --force shop_web")
		o.output("backup restore -y shop_files "+id, 0, "does not include the services.*muster stack history shop")
		for args, want := range map[string]string{
			"shop " + id: "does not include the services", "shop ffffffff": "not among the backups", "none " + id: "no stack",
			"shop": "needs a stack, and the ID", "--lost shop " + id: "omit --lost",
		} {
			r := o.Nodes["m1"].Muster(o.T().Context(), strings.Fields("backup restore -y --definition-only "+args)...)
			if r.Status == 0 || !strings.Contains(r.Err, want) {
				o.T().Errorf("%s: %+v, want %s", args, r, want)
			}
		}
		o.expectPassword("shop", "second")
	})
}

func TestOnlyAdminsGetTheFormerValueOfAnExternalSecret(t *testing.T) {
	withReleasedStack(t, func(o *restoreOperator) {
		ctx, first := o.T().Context(), o.Repositories.Backups("/shop_data")[0].GetId()
		o.release()
		deployer := scenario.ConnectUser(ctx, o.Cluster, "deployer", "deployer")
		defer deployer.Close()
		deployer.Expect(ctx, `RestoreStack name:"shop_data" backup:"`+first+`" stack:"shop"`, scenario.Succeeds, "secret password has another value", "!restored")
		o.expectMounted("/run/secrets/password", "new")
		o.muster("service ls", 0, "shop_web .*nginx:1")
	})
}
