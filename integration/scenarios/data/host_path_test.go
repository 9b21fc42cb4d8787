package data

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

// setDirectories gives a node a file system that has only these directories.
func (o volumeOperator) setDirectories(node string, dirs ...string) {
	files := make(fstest.MapFS)
	for _, dir := range dirs {
		files[strings.TrimPrefix(dir, "/")] = &fstest.MapFile{Mode: fs.ModeDir}
	}
	o.Nodes[node].HostFS.Set(files)
}

func (o volumeOperator) emptyHosts() {
	for name := range o.Nodes {
		o.setDirectories(name)
	}
}

func TestMissingHostPathBecomesAVolume(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		const mounts = "/path/to/config:/config /path/to/media:/media:ro /run/dbus:/run/dbus:ro"
		config := volumeFor("/path/to/config")
		o.emptyHosts()
		o.checkout("", mounts+";"+pinnedToW1, "/path/to/config/logs:/logs")
		o.expect(0, "stack deploy", "/run/dbus exists on no node, so it is not mounted.*/path/to/config is volume "+config+", which starts empty; no node has")
		o.expectMounts("s_a", "/config="+config, "/media=copy")
		o.expectMounts("s_b", "/logs="+config+"/logs")
		o.expectNodes("s_b", "w1")

		bundle := filepath.Join(o.T().TempDir(), "ci")
		o.do("user create --role deployer,stack=s ci", "context export ci "+bundle+" --user ci")
		o.RunWithInput("i1", "", "context import ci "+bundle, 0, "")
		o.RunWithInput("i1", "", "--context ci stack deploy", 0, "nothing changed")

		o.Crash(o.Nodes["w2"])
		o.setDirectories("w1", "/path/to/config")
		o.expect(0, "stack deploy", "/path/to/config exists on node w1, but the stack keeps.*nothing changed")
		o.setServices("x-muster: {host: [/path/to/config]}", mounts+";"+pinnedToW1)
		o.expect(0, "stack deploy --prune", "moves from volume "+config+" to the host path")
	})
}

func TestMissingHostPathFailsBeforeAnyChange(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.emptyHosts()
		o.checkout("", "./data:/data /var/run/docker.sock:/s", "/var/run/docker.sock:/s:ro")
		o.expect(2, "stack deploy", `^[^\n]*compose.yaml:\d+: [^\n]*/run/muster/docker.sock[^\n]*\n$`)

		o.Crash(o.Nodes["w2"])
		o.Eventually("w2 to be down", func() bool {
			return strings.Contains(o.Nodes["m1"].Muster(o.T().Context(), "node", "ls").Out, "Down")
		})
		o.setServices("", "/srv/app:/data")
		o.expect(2, "stack deploy", "node w2 may have it.*x-muster.data")
		o.expect(0, "volume ls -q", "^$")
		o.expect(1, "stack ps s", "no stack")
		o.setServices("x-muster: {data: [/srv/app]}", "/srv/app:/data")
		o.do("stack deploy")
		o.expectMounts("s_a", "/data="+volumeFor("/srv/app"))
	})
}

func TestUnmountedHostPathIsNeverReplaced(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		const written, read = "/mnt/nas/db:/db;" + pinnedToW1, "/mnt/nas/films:/films:ro;" + pinnedToW1
		o.emptyHosts()
		o.setDirectories("w1", "/mnt/nas/db", "/mnt/nas/films")
		o.checkout("", written, read)
		o.do("stack deploy")
		o.setDirectories("w1", "/mnt/nas")
		o.expect(0, "stack deploy", "/mnt/nas/db exists on no node, but stays a host path.*nothing changed")

		o.setServices("", written)
		o.do("stack deploy --prune")
		o.setServices("", written, read)
		o.expect(2, "stack deploy", "/mnt/nas/films exists on no node, but service s_b has used it")
		o.do("stack rm s")
		o.setServices("", written)
		o.expect(2, "stack deploy", "/mnt/nas/db exists on no node, but service s_a has used it")
		o.setServices("", "/mnt/nas/new:/new")
		o.expect(2, "stack deploy", "/mnt/nas is empty on node w1")
		o.emptyHosts()
		o.expect(0, "stack deploy --plan", "if a disk belongs at /mnt/nas")
	})
}

func TestMissingHostPathSurvivesTheLossOfAllServers(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		config := volumeFor("/path/to/config")
		o.emptyHosts()
		o.setServices("", "/path/to/config:/config")
		o.do("node update --availability pause w2", "node update --availability pause m1", "stack deploy")
		o.fill("w1", "newest", config)
		o.do("swarm backup schedule run", "volume backups create "+config)
		o.loseAll()
		o.restoreCluster("--remove-unreachable bucket", 0, "")
		o.muster("stack deploy", 0, "nothing changed")
		o.awaitTaskOn("s_a", "i1")
		o.expectContent("i1", "newest", config)
	})
}
