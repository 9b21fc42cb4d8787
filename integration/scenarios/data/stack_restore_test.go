package data

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/volume/repokey"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/stack"
)

// shopFile has two groups of volumes, and a volume whose policy a deploy cannot change.
const shopFile = `
services:
  db: {image: "redis:7", volumes: ["data:/d", "log:/l"], secrets: [password], deploy: {placement: {constraints: [node.hostname!=w2]}}}
  web: {image: nginx, volumes: ["files:/f"], deploy: {placement: {constraints: [node.hostname!=w2]}}}
volumes: {data: {}, log: {}, files: {x-muster: {scope: single, sharing: all}}}
secrets: {password: {file: password.txt}}
`

func volumesOfShop(name string) []string {
	return []string{name + "_data", name + "_log", name + "_files"}
}

func (o *restoreOperator) deployShop(name, password string) {
	o.T().Helper()
	o.must(os.WriteFile(filepath.Join(o.WorkDir, "password.txt"), []byte(password), 0o600))
	o.must(os.WriteFile(filepath.Join(o.WorkDir, "shop.yaml"), []byte(shopFile), 0o600))
	o.muster("stack deploy -c shop.yaml "+name, 0, "")
}

func (o *restoreOperator) backUpShop(name, content string) {
	o.T().Helper()
	o.fill("w1", content, volumesOfShop(name)...)
	o.do("volume backups create "+name+"_data", "volume backups create "+name+"_files")
}

func (o *restoreOperator) removeShop(name string) {
	o.T().Helper()
	o.RunWithInput(o.on, "y\n", "stack rm --volumes "+name, 0, "")
	time.Sleep(time.Minute)
}

func (o *restoreOperator) password(name string) string {
	st := o.State()
	f, _ := st.FileByName(file.Secret, name+"_password")
	content, _ := st.FileContent(f.GetId(), file.Present(f).GetNumber())
	return string(content)
}

func (o *restoreOperator) expectPassword(name, want string) {
	o.T().Helper()
	if got := o.password(name); got != want {
		o.T().Errorf("the password of %s is %q, want %q", name, got, want)
	}
}

// undoable runs a restore whose output matches want, and returns a function that runs every command that it has printed.
func (o *restoreOperator) undoable(line, want string) (undo func()) {
	o.T().Helper()
	r := o.Nodes[o.on].Muster(o.T().Context(), strings.Fields(line)...)
	printed := regexp.MustCompile(`(?m)^  muster (.*)`).FindAllStringSubmatch(r.Err, -1)
	if r.Status != 0 || len(printed) == 0 || !regexp.MustCompile("(?s)"+want).MatchString(r.Out+r.Err) {
		o.T().Fatalf("%s: %+v, want an undo and %s", line, r, want)
	}
	return func() {
		o.T().Helper()
		for _, command := range printed {
			if strings.Contains(command[1], "--definition-only") { // a remedy, and not part of the undo
				continue
			}
			o.RunWithInput(o.on, "y\n", command[1], 0, "")
			time.Sleep(time.Minute)
		}
	}
}

// withShop runs f while the stack shop has the password "first", and a backup whose volumes contain "orders".
func withShop(t *testing.T, f func(o *restoreOperator)) {
	t.Helper()
	withRestores(t, 1, func(o *restoreOperator) {
		o.deployShop("shop", "first")
		o.backUpShop("shop", "orders")
		f(o)
	})
}

func TestRemovedStackComesBackWithItsSecrets(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.RunWithInput("m1", "second", "secret update shop_password -", 0, "") // no backup ran with it
		o.removeShop("shop")
		o.do("swarm backup schedule rotate-key")
		o.muster("backup restore --dry-run shop", 0, "Create volume shop_data on node w1.*create secret shop_password.*create service shop_db")
		o.muster("backup restore shop", 1, "not confirmed")
		o.muster("volume ls -q", 0, "^data\nwal\n$")

		undo := o.undoable("backup restore -y shop", "muster stack rm --volumes shop")
		o.awaitTaskOn("shop_db", "w1")
		o.expectContent("w1", "orders", volumesOfShop("shop")...)
		o.expectPassword("shop", "first")
		o.deployShop("shop", "first")
		undo()
		o.muster("volume ls -q", 0, "^data\nwal\n$")
		o.muster("stack ls", 0, "^[^\n]*\n$")
	})
}

func TestRemovedStackKeepsItsRemainingVolumesAndOmitsAbandonedOnes(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.do("service create -q --name old --constraint node.hostname==w1 --mount source=shop_old,target=/d,volume-label="+stack.Label+"=shop nginx",
			"volume backups create shop_old", "service rm old")
		time.Sleep(time.Minute)
		o.do("volume rm shop_old")
		o.backUpShop("shop", "orders")
		o.fill("w1", "newer", "shop_files")
		o.do("stack rm shop")
		time.Sleep(time.Minute)
		o.do("volume rm shop_data shop_log")
		time.Sleep(time.Minute)
		o.undoable("backup restore -y shop", "muster stack rm shop\n  muster volume rm shop_data shop_log\n")
		o.expectContent("w1", "orders", "shop_data", "shop_log")
		o.expectContent("w1", "newer", "shop_files")
	})
}

func TestRemovedStackWithoutADefinitionGetsItsData(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.backUpOversizedShop()
		o.do("service rm shop_db shop_web")
		time.Sleep(time.Minute)
		o.do("volume backups create shop_data", "volume backups create shop_log", "volume backups create shop_files")
		o.removeShop("shop")
		o.muster("backup restore -y --redeploy shop", 1, "does not include the services and secrets")
		o.muster("volume ls -q", 0, "^data\nwal\n$")
		o.undoable("backup restore -y shop", `only the data.*muster volume rm .*"muster stack deploy shop".*passwords`)
		o.expectContent("w1", "orders", volumesOfShop("shop")...)
	})
}

func TestRedeployedStackGetsItsEarlierData(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.removeShop("shop")
		o.deployShop("shop", "generated")
		o.muster("backup restore --dry-run shop", 0, "Replace volume shop_data")
		o.backUpShop("shop", "initdb") // as large as the old data
		o.muster("backup restore -y shop", 1, "shop_data was removed, and created again.*--removed")
		o.muster("backup restore --dry-run --removed=false shop", 0, "Copies of volume shop_data")
		if r := o.atTerminal("y\nn", "backup restore shop"); r.Status != 1 || !strings.Contains(r.Err, "from before the removal? [y/N]") {
			o.T().Errorf("at a terminal: %+v", r)
		}
		o.expectContent("w1", "initdb", volumesOfShop("shop")...)

		undo := o.undoable("backup restore -y --removed shop", "secret shop_password has another value.*--definition-only shop ")
		o.expectContent("w1", "orders", volumesOfShop("shop")...)
		o.expectPassword("shop", "generated")
		undo()
		o.expectContent("w1", "initdb", volumesOfShop("shop")...)

		undo = o.undoable("backup restore -y --removed --redeploy shop", "change secret shop_password.*muster stack rollback shop")
		o.expectContent("w1", "orders", volumesOfShop("shop")...)
		o.expectPassword("shop", "first")
		undo()
		o.expectContent("w1", "initdb", volumesOfShop("shop")...)
		o.expectPassword("shop", "generated")
	})
}

func TestCopyOfAStackIsIndependent(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		const copyShop = "backup restore -y --to staging shop"
		o.undoable(copyShop, `stack deploy staging.*secret staging_password needs the value that shop_password had.*staging_db is missing: it ran redis:7`)()
		o.do(copyShop, "volume backups restore --to shop_copy shop_data", "volume snapshot create --name s shop_files", "volume snapshot restore --to shop_old shop_files s")
		o.deployShop("staging", "other")
		o.expectContent("w1", "orders", volumesOfShop("staging")...)
		o.backUpShop("staging", "trials")
		o.fill("w1", "mine", "shop_copy")

		o.do("backup restore -y shop")
		undo := o.undoable(copyShop, "Replace volume staging_data.*staging_password has another value than shop_password")
		o.expectContent("w1", "orders", volumesOfShop("staging")...)
		undo()
		o.removeShop("shop")
		o.expectContent("w1", "trials", volumesOfShop("staging")...)
		o.expectContent("w1", "mine", "shop_copy")
		o.expectContent("w1", "orders", "shop_old")

		o.do("backup restore -y --to renamed shop")
		o.expectContent("w1", "orders", volumesOfShop("renamed")...)
		o.backUpShop("staging", "trials")
		o.removeShop("staging")
		o.do("backup restore -y staging")
		o.expectContent("w1", "trials", volumesOfShop("staging")...)
	})
}

func TestDeployAdoptsTheCopyOfAVolume(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.do("volume backups restore --to staging_data shop_data")
		o.muster("backup restore -y --to staging_log shop_log", 0, "captured together with shop_log")
		o.deployShop("staging", "first")
		o.removeShop("shop")
		o.expectContent("w1", "orders", "staging_data", "staging_log")
	})
}

func TestCopyOfADoubtfulBackupNeedsAChoice(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.fill("w1", strings.Repeat("x", 2<<20), "shop_files")
		large := strings.Fields(o.muster("volume backups create -q shop_files", 0, ""))[0]
		o.backUpShop("shop", "few")
		o.muster("backup restore -y --to staging shop", 1, "doubtful.*backup "+large)
		o.removeShop("shop")
		o.muster("backup restore -y shop", 1, "doubtful.*backup "+large)
		o.muster("volume ls -q", 0, "^data\nwal\n$")
		if r := o.atTerminal("y\ny", "backup restore --to staging shop"); r.Status != 0 || !strings.Contains(r.Out, "backup "+large) {
			o.T().Errorf("at a terminal: %+v", r)
		}
		o.do("backup restore -y shop " + large)
		o.expectContent("w1", strings.Repeat("x", 2<<20), "shop_files", "staging_files")
		o.expectContent("w1", "few", "shop_data", "staging_data")
	})
}

func TestBadRestoreOfAStackChangesNothing(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.do("swarm backup keygen wrong.key", "swarm backup schedule run", "volume create --label "+stack.Label+"=third b_data")
		for line, want := range map[string]string{
			"--to shop shop": "itself", "--to ../x shop": "name", "--to ../x shop_data": "name", "--to a shpo": "stacks with backups: shop",
			"--to a shop 0123abcd": "not among the backups", "--to a --redeploy shop": "cannot rename", "--to a --lost shop": "omit --to",
			"--redeploy shop_data": "only for a stack", "--removed shop": "none of its volumes", "--to a --node none shop": "none",
			"--to a ./bucket": "only for a volume or a stack", "--source - shop": "location", "--source nowhere -i key shop": "nowhere",
			"--source bucket -i wrong.key shop": "decrypt|key", "--source bucket -i key shpo": "stacks with backups: shop",
			"--source bucket -i key --advertise-addr 192.0.2.9 shop": "only for a restore of the cluster", "--cancel --to a shop": "--cancel takes",
			"--to b shop": "belongs to stack third", "--status shop": "argument", "shop_data before-restore.none": "matches 0 copies",
		} {
			r := o.Nodes["m1"].Muster(o.T().Context(), strings.Fields("backup restore -y "+line)...)
			if r.Status == 0 || !regexp.MustCompile(want).MatchString(r.Err) {
				o.T().Errorf("%s: %+v, want %s", line, r, want)
			}
		}
		for v := range o.State().Volumes() {
			if v.GetRestore() != nil {
				o.T().Errorf("volume %s was restored", v.GetId())
			}
		}
	})
}

// contextFor returns the option that runs a command as a new user.
func (o *restoreOperator) contextFor(name string, roles ...string) string {
	o.T().Helper()
	o.do("user create --role " + strings.Join(roles, " --role ") + " " + name)
	o.RunWithInput("m1", o.muster("context export "+name+" - --user "+name, 0, ""), "context import "+name+" -", 0, "")
	return "--context " + name + " "
}

func TestScopedUsersRestoreOnlyTheirStacks(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		shop, staging := o.contextFor("a", "deployer,stack=shop"), o.contextFor("b", "deployer,stack=staging")
		both, viewer := o.contextFor("c", "deployer,stack=shop", "deployer,stack=staging"), o.contextFor("d", "viewer,stack=shop", "deployer,stack=staging")
		const copyShop = "backup restore -y --to staging shop"
		o.muster(shop+copyShop, 1, "permission denied")
		o.muster(staging+copyShop, 1, "stacks with backups: none")
		o.muster(viewer+copyShop, 1, "permission denied")
		o.muster(both+"backup restore -y --source bucket -i key --to staging shop", 1, "needs the role admin")
		o.muster(both+copyShop, 0, "")
		o.muster(shop+copyShop, 1, "permission denied")
		o.muster(shop+"volume backups restore --to shop_copy shop_data", 0, "")
		o.muster(shop+"volume ls -q", 0, "^shop_copy\nshop_data\nshop_files\nshop_log\n$")
		o.muster(staging+"volume ls -q", 0, "^staging_data\nstaging_files\nstaging_log\n$")

		o.removeShop("shop")
		ctx, id := o.T().Context(), o.Repositories.Backups("/shop_data")[0].GetId()
		other := scenario.ConnectUser(ctx, o.Cluster, "ci", "deployer,stack=staging")
		defer other.Close()
		other.Expect(ctx, `RestoreStack name:"shop_data" backup:"`+id+`" stack:"staging" compare_only:true`, scenario.OutOfScope)
		other.Expect(ctx, `StartRestore name:"shop_data" targets{key:"shop_data" value:"staging_data"} force:true`, scenario.OutOfScope)
		reader := scenario.DialAs(o.Cluster, o.Leader(), scenario.CertificateOf(o.T(), scenario.AddUser(ctx, o.Cluster, "e", "deployer,stack=staging", "deployer,name=shop_data")))
		defer reader.Close()
		reader.Expect(ctx, `RestoreStack name:"shop_data" backup:"`+id+`" stack:"staging" compare_only:true`, scenario.OutOfScope)
		o.muster(shop+"backup restore -y shop", 0, "create service shop_db")
		o.expectPassword("shop", "first")
		if record := o.Repositories.Backups("/shop_data")[0].GetApplication(); record[repokey.DefinitionEntry] == "" {
			o.T().Errorf("the backup has no definition: %v", record)
		}
	})
}

func TestCopyOfAnAdminsVolumeStaysRestricted(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		deployer := o.contextFor("a", "deployer")
		o.deployShop("staging", "other")
		o.do("service update -q --cap-add SYS_ADMIN shop_db")
		o.muster(deployer+"backup restore -y --to trial shop", 1, "admin")
		o.muster("backup restore -y --to staging shop", 1, "only admins may read volume shop_data, but other users may read staging_data")
		o.muster("backup restore -y --to trial shop", 0, "the same applies to trial_data")
		o.do("volume backups restore --to single shop_data")
		o.deployShop("trial", "first")
		o.do("volume backups create single")
		for _, line := range []string{
			"volume backup trial_data", "volume backup single", "volume update --label-rm muster.admin-only single",
			"service create -d --name reader --mount source=single,target=/d nginx",
		} {
			o.muster(deployer+line, 1, "needs the role admin")
		}
		o.do("volume rm single")
		time.Sleep(time.Minute)
		o.muster(deployer+"backup restore -y --to mine single", 1, "needs the role admin")
		o.muster(deployer+"volume backup --live trial_files", 0, "orders")
	})
}

func TestStackIsTakenFromAnotherClustersBackups(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.do("swarm backup schedule run")
		time.Sleep(time.Minute)
		o.loseAll()
		stored := o.destinationContent()
		o.on = "i1"
		o.muster("swarm init --advertise-addr "+o.Nodes["i1"].ControlAddr(), 0, "")
		const take = "backup restore -y -i key --source bucket "
		o.undoable(take+"shop", `stack deploy shop.*secret shop_password needs.*--redeploy`)()
		o.undoable(take+"--redeploy shop", "create service shop_db")
		o.expectContent("i1", "orders", volumesOfShop("shop")...)
		o.muster("stack services shop", 0, "shop_db .*1/1")
		o.fill("i1", "local", volumesOfShop("shop")...)
		undo := o.undoable(take+"shop", "Replace volume shop_data")
		o.expectContent("i1", "orders", volumesOfShop("shop")...)
		undo()
		o.expectContent("i1", "local", volumesOfShop("shop")...)
		if !maps.Equal(stored, o.destinationContent()) {
			o.T().Error("the other cluster's destination has changed")
		}

		own := filepath.Join(o.WorkDir, "own")
		o.muster("swarm backup schedule set --volumes -R key.pub "+own, 0, "")
		o.muster(take+"--to staging shop", 0, "")
		o.expectContent("i1", "orders", volumesOfShop("staging")...)
		o.muster("volume backups create staging_data", 0, "")
		o.muster("swarm backup schedule show", 0, regexp.QuoteMeta(own))
		if len(o.StateOn(o.Nodes["i1"]).Secrets().GetForeignRepositories()) > 0 {
			o.T().Error("the cluster has kept the other one's keys")
		}
	})
}

func TestCopyFromAnotherClusterStaysRestricted(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		o.do("service update -q --cap-add SYS_ADMIN shop_db", "swarm backup schedule run")
		time.Sleep(time.Minute)
		o.loseAll()
		o.on = "i1"
		o.muster("swarm init --advertise-addr "+o.Nodes["i1"].ControlAddr(), 0, "")
		o.muster("backup restore -y -i key --source bucket --redeploy shop", 0, "only admins may read volume shop_data")
		o.expectContent("i1", "orders", volumesOfShop("shop")...)
		o.muster("stack services shop", 0, "shop_db .*1/1")
		o.muster("backup restore -y -i key --source bucket --to staging shop", 0, "the same applies to staging_data")
		o.muster("volume ls -q --filter label=muster.admin-only", 0, "^shop_data\nshop_log\nstaging_data\nstaging_log\n$")
	})
}

func TestRestoreConfirmsNoGuessOfASecret(t *testing.T) {
	withShop(t, func(o *restoreOperator) {
		token := scenario.AddUser(o.T().Context(), o.Cluster, "both", "deployer,stack=shop", "deployer,stack=staging")
		conn := scenario.DialAs(o.Cluster, o.Leader(), scenario.CertificateOf(o.T(), token))
		defer conn.Close()
		compare := func(guess string, patterns ...string) {
			o.T().Helper()
			o.RunWithInput("m1", guess, "secret update staging_password -", 0, "")
			backups := o.Repositories.Backups("/shop_files")
			conn.Expect(o.T().Context(), `RestoreStack name:"shop_files" backup:"`+backups[len(backups)-1].GetId()+`" stack:"staging" compare_only:true`, patterns...)
		}
		o.deployShop("staging", "other")
		compare("first", scenario.Succeeds, "!secret")
		compare("wrong", "has another value")

		o.do("service update -q --cap-add SYS_ADMIN shop_db", "volume backups create shop_files")
		for _, guess := range []string{"first", "wrong"} {
			compare(guess, "only an admin can compare", "!has another value")
		}
		conn.Expect(o.T().Context(), `CreateFile content:"guess" spec{kind:FILE_KIND_SECRET name:"shop_restored.bank" `+scenario.StackLabel("shop")+`}`, scenario.NeedsAdmin)
	})
}
