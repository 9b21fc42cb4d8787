package data

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestAnonymousDataComesBack writes a file to an image's VOLUME on a worker, replaces the task, and runs the command of
// the warning on the manager.
func TestAnonymousDataComesBack(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 2, 1)
	manager, worker := c.Nodes[0], c.Nodes[1]
	muster := func(line string) string { t.Helper(); return manager.MustMuster(strings.Fields(line)...) }
	warnings := func(line string) string {
		t.Helper()
		return manager.Muster(strings.Fields(line)...).Stderr
	}
	inTask := func(script string) string {
		t.Helper()
		return manager.MustMuster("exec", "db", "sh", "-c", script)
	}
	image := pack.Busybox("db:latest")
	image.Files = append(image.Files, pack.File{Path: "/data/seed"})
	image.Config.Volumes = map[string]struct{}{"/data": {}}
	c.Load(image)
	muster("node update --availability pause " + manager.Name)
	muster("service create -q --name db --update-monitor 100ms --stop-grace-period 100ms db:latest sleep 9999")
	if out := warnings("service update -q --env-add A=1 db"); strings.Contains(out, "anonymous") {
		t.Errorf("a warning although nothing was written: %s", out)
	}
	muster("node update --availability active " + manager.Name)

	inTask("echo row > /data/file")
	c.Eventually("the report", time.Minute, func() error {
		if out := muster("volume ls"); !strings.Contains(out, worker.Name) {
			return fmt.Errorf("no volume on the worker: %s", out)
		}
		return nil
	})
	out := warnings("service update -q --env-add A=2 db")
	command := regexp.MustCompile(`run "muster (service update .*)"`).FindStringSubmatch(out)
	if command == nil {
		t.Fatalf("no command in %q", out)
	}
	if files := inTask("ls /data"); strings.TrimSpace(files) != "seed" {
		t.Errorf("the new task has the files %q", files)
	}
	muster(command[1])
	if got := inTask("cat /data/file"); strings.TrimSpace(got) != "row" {
		t.Errorf("after the command, the file has %q", got)
	}
}
