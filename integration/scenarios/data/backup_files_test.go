package data

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
)

func (o *restoreOperator) expectLocal(name, want string) {
	o.T().Helper()
	if got, err := os.ReadFile(filepath.Join(o.WorkDir, name)); err != nil || string(got) != want {
		o.T().Errorf("%s has %d bytes (%v), want %d other ones", name, len(got), err, len(want))
	}
}

func TestFilesAreFetchedFromABackup(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		first, dir, blob := o.newestBackup(), cluster.VolumeDir(o.Nodes["w1"], "data"), make([]byte, 5<<20)
		_, _ = rand.Read(blob)
		o.must(errors.Join(os.Mkdir(dir+"/sub", 0o700), os.WriteFile(dir+"/sub/blob", blob, 0o600),
			os.WriteFile(dir+"/sub/a\x1b[2J\nb", nil, 0o600), os.Symlink("sub/blob", dir+"/link")))
		o.fill("w1", "second", "data")
		o.do("volume backups create --name v2 data")
		o.fill("w1", "live", "data")

		o.expectNone(o.output("backup files data", 0, `/link +sub/blob.*-rw------- +\S+ +6 +\S+ +/rows.*drwx.*/sub.*Reading backup v2`), "/sub/")
		o.expectNone(o.output("backup files -r data sub", 0, `/sub/a\\x1b\[2J\\nb.*5242880 .*/sub/blob`), "\x1b")
		o.muster("backup files --format {{.Path}} --backup "+first+" data", 0, "^/rows\n$")
		o.muster("backup fetch --backup "+first+" data rows", 0, "^saved$")
		o.output("backup fetch data sub", 0, "ustar.*the output is a tar archive")
		output := filepath.Join(o.WorkDir, "out")
		o.muster("backup fetch -o "+output+" data /sub/blob", 0, "")
		o.expectLocal("out", string(blob))
		o.muster("backup fetch --force --backup v2 -o "+output+" data rows", 0, "")
		o.expectLocal("out", "second")
		o.expectContent("w1", "live", "data")

		o.do("service rm db")
		time.Sleep(time.Minute)
		o.do("volume rm data")
		o.muster("backup fetch --backup v2 data rows", 0, "^second$")
	})
}

func TestFailedFetchChangesNoFile(t *testing.T) {
	withFailedTest(t, func(o *restoreOperator, passed string) {
		local := o.T().TempDir()
		o.must(os.WriteFile(local+"/old", []byte("mine"), 0o600))
		replacer := strings.NewReplacer("GOOD", "--backup "+passed, "DIR", local)
		for args, want := range map[string]string{
			"-o DIR/new data rows":                 "doubtful.*" + passed + ".*add --backup",
			"GOOD -o DIR/old data rows":            "exists.*--force",
			"GOOD -o DIR/no/new data rows":         "no such file or directory",
			"GOOD --force -o DIR data rows":        "not a regular file",
			"GOOD --force -o DIR/old data nothing": `has no file "/nothing"`,
			"GOOD -o DIR/new data ../wal/rows":     `without "\.\."`,
			"--backup ffff -o DIR/new data rows":   "not among the backups",
			"-o DIR/new none rows":                 "no volume",
			"GOOD -o DIR/new @images rows":         "specify a volume",
		} {
			r := o.Nodes["m1"].Muster(o.T().Context(), strings.Fields("backup fetch "+replacer.Replace(args))...)
			if r.Status == 0 || !regexp.MustCompile(want).MatchString(r.Err) {
				o.T().Errorf("%s: %+v, want an error with %q", args, r, want)
			}
		}
		o.Repositories.Damage("/data")
		o.muster(replacer.Replace("backup fetch GOOD --force -o DIR/old data rows"), 1, "damaged")
		entries, _ := os.ReadDir(local)
		if old, _ := os.ReadFile(local + "/old"); len(entries) != 1 || string(old) != "mine" {
			o.T().Errorf("the directory has %v, and the old file contains %q", entries, old)
		}
	})
}

func TestFilesOfABackupNeedAccessToItsData(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		ctx := o.T().Context()
		o.do("volume create --label com.docker.stack.namespace=mine mine_db", "volume create --label com.docker.stack.namespace=theirs theirs_db",
			"service create -q --name a --mount source=mine_db,target=/d nginx", "service create -q --name b --mount source=theirs_db,target=/d nginx")
		o.fillInContainer("w2", nil, "box")
		o.do("volume backups create --name v1 mine_db", "volume backups create --name v1 theirs_db", "volume backups create --name v1 box", "service rm a b")
		time.Sleep(time.Minute)
		o.do("volume rm mine_db theirs_db")
		alice := scenario.ConnectUser(ctx, o.Cluster, "alice", "deployer,stack=mine")
		defer alice.Close()
		viewer := scenario.ConnectUser(ctx, o.Cluster, "viewer", "viewer")
		defer viewer.Close()
		ci := scenario.ConnectUser(ctx, o.Cluster, "ci", "deployer")
		defer ci.Close()
		for _, call := range []string{"ListVolumeBackupFiles", "ReadVolumeBackupFile"} {
			call += ` backup:"v1" path:"/" name:`
			alice.Expect(ctx, call+`"mine_db"`, scenario.Succeeds)
			alice.Expect(ctx, call+`"theirs_db"`, scenario.OutOfScope)
			viewer.Expect(ctx, call+`"mine_db"`, "role deployer")
			ci.Expect(ctx, call+`"box"`, scenario.NeedsAdmin)
		}
		o.muster("audit --format json", 0, `ReadVolumeBackupFile[^\n]*v1[^\n]*mine_db`)
	})
}
