package access

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/internal/localregistry"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// grepDisk searches a node's state directory and log for each needle, raw and in base64. It returns
// the matches with their files.
func grepDisk(t *testing.T, n *nodes.Node, needles map[string]string) (found []string) {
	t.Helper()
	grep := func(path string, d fs.DirEntry, err error) error {
		var data []byte
		if err == nil && d.Type().IsRegular() {
			data, err = os.ReadFile(path)
		}
		for name, needle := range needles {
			if bytes.Contains(data, []byte(needle)) || bytes.Contains(data, base64.RawStdEncoding.AppendEncode(nil, []byte(needle))) {
				found = append(found, name+" in "+d.Name())
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // the running daemon may delete files
			return nil
		}
		return err
	}
	if err := errors.Join(filepath.WalkDir(n.StateDir(), grep), filepath.WalkDir(n.LogFile(), grep)); err != nil {
		t.Fatal(err)
	}
	slices.Sort(found)
	return found
}

// TestEncryptionAtRest follows a manager and a worker whose tasks have a secret and a
// registry login. Each step builds on the one before.
func TestEncryptionAtRest(t *testing.T) {
	t.Parallel()
	const secret, image = "correct horse battery staple", "private.example/busybox:latest"
	c := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 2}), t, 1)
	manager, worker, logins := c.Nodes[0], c.Nodes[1], t.TempDir()
	feed := func(input string, args ...string) {
		t.Helper()
		cmd := manager.MusterCommand(t.Context(), args...)
		cmd.Stdin, cmd.Env = strings.NewReader(input), append(cmd.Env, "DOCKER_CONFIG="+logins)
		if res, err := manager.Run(cmd); err != nil || res.Exit != 0 {
			t.Fatalf("%s: %v, %+v", args, err, res)
		}
	}
	founded, err := story.ReadBootstrapEntry(manager)
	if err != nil {
		t.Fatal(err)
	}
	localregistry.Login(t, logins, "private.example")
	c.Load(pack.Busybox(image))
	manager.MustMuster("swarm", "update", "--snapshot-interval", "3", "--max-snapshots", "2")
	feed(secret, "secret", "create", "password", "-")
	feed("", "service", "create", "-d", "--name", "app", "--mode", "global", "--secret", "password", "--with-registry-auth", image, "sleep", "1000")
	c.AwaitRunning("app", 2)
	pids := fmt.Sprint(c.PIDs("sleep"))
	needles := map[string]string{
		"secret": secret, "password": localregistry.Password, "login": localregistry.Auth(), "encoded login": `{"username":"` + localregistry.User + `",`,
		"join secret": founded.GetManagerSecret(), "gossip key": string(founded.GetGossipKeys()[0]),
		"private key": "PRIVATE KEY", "unlock key": "SWMKEY", "data key": `{"keys":[`,
	}

	t.Run("only the node's own keys are in plaintext", func(t *testing.T) {
		if snapshots, _ := filepath.Glob(filepath.Join(manager.StateDir(), "raft/snapshots/*/state.bin")); len(snapshots) == 0 {
			t.Error("there is no snapshot to search")
		}
		for _, n := range c.Nodes {
			if found := grepDisk(t, n, needles); !slices.Equal(found, []string{"data key in data.key", "private key in node.pem"}) {
				t.Errorf("%s: %q", n.Name, found)
			}
		}
	})
	var key string
	t.Run("with autolock nothing is in plaintext", func(t *testing.T) {
		manager.MustMuster("swarm", "update", "--autolock")
		key = manager.MustMuster("swarm", "unlock-key", "--rotate", "-q")
		if found := grepDisk(t, manager, needles); found != nil {
			t.Errorf("%q", found)
		}
	})
	restart := func() {
		manager.KillDaemon()
		manager.Start()
	}
	t.Run("unlock", func(t *testing.T) {
		restart()
		story.ExpectRejected(t, manager, []string{"service", "ls"}, "this manager is locked")
		feed(key, "swarm", "unlock")
		c.AwaitRunning("app", 2)
		if now := fmt.Sprint(c.PIDs("sleep")); now != pids {
			t.Errorf("processes = %s, want %s (unchanged)", now, pids)
		}
	})
	t.Run("docker swarm unlock", func(t *testing.T) {
		docker := dockerrack.Client(t, manager)
		restart()
		docker.Run(t, "sh", "-euc", `docker node ls 2>&1 | grep 'Swarm is encrypted'; echo "$0" | docker swarm unlock; docker node ls`, key)
	})
	t.Run("lost data key", func(t *testing.T) {
		worker.Stop()
		path := filepath.Join(worker.StateDir(), "identity", "data.key")
		if err := os.Rename(path, path+".lost"); err != nil {
			t.Fatal(err)
		}
		if output := nodes.FailedStart(worker); !strings.Contains(output, path+" is missing") {
			t.Errorf("the daemon did not report the missing file: %s", output)
		}
		if err := os.Rename(path+".lost", path); err != nil {
			t.Fatal(err)
		}
		worker.Start()
	})
	t.Run("a locked manager leaves by force", func(t *testing.T) {
		restart()
		manager.MustMuster("swarm", "leave", "--force")
		if left := c.PIDs("sleep")[manager.Name]; len(left) > 0 {
			t.Errorf("processes %v remain after swarm leave", left)
		}
		manager.MustMuster("swarm", "init", "--autolock", "--advertise-addr", manager.Addr.String())
		if found := grepDisk(t, manager, needles); found != nil {
			t.Errorf("%q", found)
		}
	})
}
