package data

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/internal/volume/archive"
	"github.com/muster/muster/internal/volume/project"
)

// checkout switches to a new project directory. Each service has the given mounts, and each file is NAME=CONTENT.
func (o volumeOperator) checkout(files string, services ...string) {
	o.T().Helper()
	o.WorkDir = o.T().TempDir()
	o.addFiles(files)
	o.setServices("", services...)
}

func (o volumeOperator) addFiles(files string) {
	o.T().Helper()
	for entry := range strings.FieldsSeq(files) {
		name, content, _ := strings.Cut(entry, "=")
		o.must(os.MkdirAll(filepath.Dir(filepath.Join(o.WorkDir, name)), 0o755))
		o.must(os.WriteFile(filepath.Join(o.WorkDir, name), []byte(content), 0o640))
	}
}

// setServices writes the compose file. The keys of a service follow its mounts after a semicolon.
func (o volumeOperator) setServices(top string, services ...string) {
	o.T().Helper()
	var keys []string
	for _, service := range services {
		mounts, more, _ := strings.Cut(service, ";")
		keys = append(keys, "volumes: ['"+strings.Join(strings.Fields(mounts), "', '")+"'], "+more)
	}
	o.must(os.WriteFile(filepath.Join(o.WorkDir, "compose.yaml"), []byte("name: s\n"+top+"\n"+servicesFile(keys...)), 0o644))
}

// expect runs a command, and matches its standard error followed by its standard output.
func (o volumeOperator) expect(status int, line, pattern string) {
	o.T().Helper()
	r := o.Nodes["m1"].Muster(o.T().Context(), strings.Fields(line)...)
	if r.Status != status || !regexp.MustCompile("(?s)"+pattern).MatchString(r.Err+r.Out) {
		o.T().Fatalf("%s: want status %d and %q: %+v", line, status, pattern, r)
	}
}

func volumeFor(path string) string { return project.VolumeName("s", path, false) }

// expectMounts compares the volumes of a service, as TARGET=VOLUME/SUBPATH, and then its copies, as TARGET=copy.
func (o volumeOperator) expectMounts(service string, want ...string) {
	o.T().Helper()
	var got []string
	c := o.Serving(service)[0].GetSpec().GetContainers()[0]
	for _, m := range c.GetMounts() {
		got = append(got, m.GetTarget()+"="+m.GetBind().GetSource()+filepath.Join(m.GetVolume().GetVolume().GetName(), m.GetVolume().GetSubpath()))
	}
	for _, f := range c.GetFiles() {
		got = append(got, f.GetTarget()+"=copy")
	}
	if strings.Join(got, " ") != strings.Join(want, " ") {
		o.T().Fatalf("%s mounts %v, want %v", service, got, want)
	}
}

func (o volumeOperator) expectFile(node, volume, name, content string, mode os.FileMode) {
	o.T().Helper()
	at := filepath.Join(cluster.VolumeDir(o.Nodes[node], volume), name)
	info, err := os.Stat(at)
	o.must(err)
	if got, _ := os.ReadFile(at); string(got) != content || info.Mode().Perm() != mode {
		o.T().Fatalf("%s has %q and mode %v, want %q and %v", name, got, info.Mode(), content, mode)
	}
}

func TestProjectDataSharesAVolumeAndItsNode(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.checkout("data/app.conf=x", "./data/db/main:/db", "./logs:/logs", "./data:/data", "./data/app.conf:/app.conf:ro ./data:/data",
			"./data/db:/db:ro ./logs:/logs:ro; depends_on: [a, b], "+pinnedToW2)
		data, logs := volumeFor("data"), volumeFor("logs")
		o.expect(0, "stack deploy --plan", `\./data is volume `+data+", which starts empty\n./logs is volume .*\\+ volume "+data)
		o.do("stack deploy")
		for _, service := range []string{"s_a", "s_b", "s_c", "s_d", "s_e"} {
			o.expectNodes(service, "w2")
		}
		o.expectMounts("s_a", "/db="+data+"/db/main")
		o.expectMounts("s_c", "/data="+data, "/data/app.conf=copy")
		o.expectMounts("s_d", "/data="+data, "/app.conf=copy")
		o.expectMounts("s_e", "/db="+data+"/db", "/logs="+logs)
		o.expectFile("w2", data, ".", "", 0o777)
		o.expect(0, "stack diff --exit-code", "")
		o.expectSplit("")
	})
}

func TestProjectDataIsTheSameOnEveryClient(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		const mounts = "./state:/state ./conf:/conf ./app.yml:/app.yml ./state/token:/token"
		o.checkout("conf/a.conf=x app.yml=x state/token=x", mounts)
		o.setServices("x-muster: {data: [./state]}", mounts)
		o.do("stack deploy")
		want := []string{"/state=" + volumeFor("state"), "/conf=copy", "/app.yml=copy", "/token=copy"}
		o.expectMounts("s_a", want...)

		o.checkout("state/notes=y conf/.gitkeep=", mounts)
		o.expect(0, "stack deploy", `\./conf is missing or empty on this computer, so the stack keeps its deployed copy.*`+
			`\./state is a volume, so edits on this computer are not deployed.*the files on this computer are not used`)
		o.expectMounts("s_a", want...)
		o.expect(0, "stack diff --exit-code", "")

		o.do("stack rm s")
		o.checkout("state/notes=y", "./state:/state:ro")
		o.do("stack deploy")
		o.expectMounts("s_a", want[0])

		o.setServices("x-muster: {upload: [./state]}", "./state:/state:ro")
		o.do("stack deploy")
		o.expectMounts("s_a", "/state=copy")
		o.do("stack rollback s")
		o.expectMounts("s_a", want[0])
		o.expect(0, "stack rm --volumes s", volumeFor("state")+".* is deleted")
	})
}

func TestProjectDataStaysWhenParentsComeAndGo(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		data, db := volumeFor("data"), volumeFor("data/db")
		o.checkout("main.py=x", "./data/db:/db")
		o.do("stack deploy")
		o.setServices("", "./data/db:/db", "./data:/all ./data/files:/files", ".:/src:ro")
		o.do("stack deploy")
		o.expectMounts("s_a", "/db="+db)
		o.expectMounts("s_b", "/all="+data, "/all/db="+db, "/files="+data+"/files")
		o.expectMounts("s_c", "/src/data="+data, "/src/data/db="+db, "/src=copy")

		o.setServices("", "./data/files:/files", "./data:/all")
		o.do("stack deploy --prune")
		o.expectMounts("s_b", "/all="+data, "/all/db="+db)
		o.setServices("", "./data/files:/files")
		o.do("stack deploy --prune")
		o.expectMounts("s_a", "/files="+data+"/files")
	})
}

func TestProjectDataIsImportedOnce(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		const mounts = "./data:/data ./app.db:/app.db ./acme.json:/acme.json ./storage:/storage;" + pinnedToW2
		o.checkout("data/rows=1 data/postmaster.pid=7 app.db=2 storage/cache/.gitignore=*", mounts)
		o.expect(0, "stack deploy --plan", "this computer has data for it: pass --import-data")
		o.expect(1, "stack deploy --yes", `this computer has data in \./app.db.* \./data, .*--import-data.*--ignore-data`)
		o.expect(2, "stack deploy --import-data --ignore-data", "not both")
		o.expect(1, "stack deploy --import-data", `cannot import \./data while it is in use: .*postmaster.pid`)
		o.must(os.Remove(filepath.Join(o.WorkDir, "data/postmaster.pid")))
		o.setServices("", mounts+", networks: [missing]")
		o.expect(2, "stack deploy --import-data", "missing")
		o.expect(0, "volume ls -q", "^$")

		o.setServices("", mounts)
		o.expect(0, "stack deploy --import-data", `Importing \./data`)
		o.addFiles("data/rows=newer")
		o.expect(0, "stack deploy --import-data", `\./data is not imported.*"muster volume rm `+volumeFor("data")+
			`".*the files on this computer are not used.*nothing changed`)
		o.expectFile("w2", volumeFor("data"), "rows", "1", 0o640)
		o.expectFile("w2", project.VolumeName("s", "app.db", true), "app.db", "2", 0o640)
		o.expectFile("w2", project.VolumeName("s", "acme.json", true), "acme.json", "", 0o600)
		o.expectFile("w2", volumeFor("storage"), "cache", "", 0o777)

		o.expect(0, "stack deploy --ignore-data --stack copy", "which starts empty; the files on this computer are not used")
		o.expectFile("w2", project.VolumeName("copy", "app.db", true), "app.db", "", 0o666)
	})
}

// The error for unreadable files names this remedy.
func TestProjectDataUsesARestoredVolume(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.checkout("data/rows=1", "./data:/data")
		var data strings.Builder
		o.must(archive.PackPortable(&data, filepath.Join(o.WorkDir, "data"), ".", true))
		o.RunWithInput("m1", data.String(), "volume restore --node w2 "+volumeFor("data"), 0, "")
		o.expect(0, "stack deploy", "the files on this computer are not used")
		o.expectNodes("s_a", "w2")
		o.expect(0, "stack diff --exit-code", "")
	})
}

func TestProjectDataKeepsHostPaths(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.checkout("app.conf=x", "./data:/data ./app.conf:/app.conf")
		first := o.WorkDir
		o.do("stack deploy --bind host")
		if m := o.Serving("s_a")[0].GetSpec().GetContainers()[0].GetMounts(); !m[0].GetBind().GetCreateSource() || m[1].GetBind().GetCreateSource() {
			o.T().Errorf("only the directory may be created: %v", m)
		}
		o.expect(0, "stack deploy", "keeps its paths on the nodes.*nothing changed")
		o.checkout("app.conf=x", "./data:/data ./app.conf:/app.conf ./more:/more")
		o.do("stack deploy")
		o.expectMounts("s_a", "/data="+first+"/data", "/app.conf="+first+"/app.conf", "/more="+first+"/more")
		o.expect(0, "stack deploy --bind config", "moves from the host path")
	})
}

func TestProjectDataKeepsTheHostPathsOfDockersCLI(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.do("service create -q --name s_a --label com.docker.stack.namespace=s --mount type=bind,source=/srv/s/data,target=/data nginx")
		o.checkout("", "./data:/data")
		o.do("stack deploy")
		o.expectMounts("s_a", "/data=/srv/s/data")
	})
}

func TestProjectDataOfAScopedDeployer(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.checkout("data/rows=1", "./data:/data ./logs:/logs;"+pinnedToW2)
		bundle := filepath.Join(o.T().TempDir(), "ci")
		o.do("user create --role deployer,stack=s ci", "context export ci "+bundle+" --user ci")
		deployer := func(line string, status int, want string) {
			o.RunWithInput("i1", "", "--context ci "+line, status, want)
		}
		o.RunWithInput("i1", "", "context import ci "+bundle, 0, "")
		deployer("stack deploy --import-data --stack other", 1, "")
		o.expect(0, "volume ls -q", "^$")
		deployer("stack deploy --import-data", 0, "Importing")
		o.expectFile("w2", volumeFor("data"), "rows", "1", 0o640)
		deployer("stack deploy", 0, "(?s)are not used.*nothing changed")
	})
}

func TestProjectDataImportIsRepeatedAfterAFailure(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.checkout("data/rows=1", "./data:/data;"+pinnedToW2)
		o.Crash(o.Nodes["w2"])
		o.expect(1, "stack deploy --import-data", `cannot import \./data`)
		o.expect(1, "stack ps s", "no stack")
		o.Restart(o.Nodes["w2"])
		o.expect(1, "stack deploy", "this computer has data")
		o.AwaitSessions(time.Minute, "w2")
		o.do("stack deploy --import-data")
		o.expectFile("w2", volumeFor("data"), "rows", "1", 0o640)
	})
}

func TestProjectDataSurvivesTheLossOfAllServers(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		o.addFiles("data/rows=imported")
		o.setServices("", "./data:/data")
		o.do("node update --availability pause w2", "node update --availability pause m1", "stack deploy --import-data")
		o.fill("w1", "newest", volumeFor("data"))
		o.do("swarm backup schedule run", "volume backups create "+volumeFor("data"))
		o.loseAll()
		o.restoreCluster("--remove-unreachable bucket", 0, "")
		o.muster("stack deploy --import-data", 0, "are not used.*nothing changed")
		o.awaitTaskOn("s_a", "i1")
		o.expectContent("i1", "newest", volumeFor("data"))
	})
}

func TestSharedHostPathWarns(t *testing.T) {
	const (
		writer, reader = "/srv/media:/m;", "/srv/media/a:/m:ro;"
		warning        = "service s_a writes to the host path /srv/media, which is also mounted by s_b, s_c, but each node has its own: use"
	)
	for name, tt := range map[string]struct {
		services []string
		warnings int
	}{
		"any node":    {[]string{writer, reader, writer}, 1},
		"two nodes":   {[]string{writer + pinnedToW1, reader + pinnedToW1, reader + pinnedToW2}, 1},
		"one node":    {[]string{writer + pinnedToW1, reader + pinnedToW1}, 0},
		"readers":     {[]string{reader, reader}, 0},
		"file server": {[]string{writer + "deploy: {labels: [muster.allow-split=true]}", reader}, 0},
		"host files":  {[]string{"/etc/localtime:/t /var/run/docker.sock:/s", "/etc/localtime:/t /var/run/docker.sock:/s"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withData(t, 1, func(o volumeOperator) {
				o.checkout("", tt.services...)
				r := o.Nodes["m1"].Muster(o.T().Context(), "stack", "deploy")
				if r.Status != 0 || strings.Count(r.Err, "host path") != tt.warnings || strings.Count(r.Err, warning) != tt.warnings {
					o.T().Errorf("want %d warnings: %+v", tt.warnings, r)
				}
			})
		})
	}
}

func TestAnonymousVolumesShareOneWarning(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.checkout("", "/a /b")
		o.expect(0, "stack deploy --plan", "the anonymous volumes /a, /b is lost")
	})
}
