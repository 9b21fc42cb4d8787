package golden

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// checkSilence checks that the stored silence covers the finding of the service oversized. It then removes the silence,
// and the finding must count again.
func checkSilence(t *testing.T, c *fleet.Fleet, manager *nodes.Node) {
	t.Helper()
	listed := manager.MustMuster("findings", "silences", "--format", "{{.ID}} {{.Code}} {{.Subject}}: {{.Reason}}")
	id, silence, _ := strings.Cut(listed, " ")
	if silence != "no-capacity service/oversized: a larger node is ordered\n" {
		t.Fatalf("the silences are %q", listed)
	}
	await := func(silenceID string, exit int) {
		c.Eventually(fmt.Sprintf("the finding of oversized to have the silence %q", silenceID), fleet.Converge, func() error {
			findings := manager.MustMuster("findings", "--format", "{{.Code}} {{.Subject}} [{{.Silence}}]")
			if !strings.Contains(findings, "no-capacity oversized ["+silenceID+"]") {
				return fmt.Errorf("the findings are:\n%s", findings)
			}
			if r := manager.Muster("service", "why", "oversized"); r.Exit != exit {
				return fmt.Errorf("service why: %+v, want exit status %d", r, exit)
			}
			return nil
		})
	}
	await(id, 0)
	manager.MustMuster("findings", "unsilence", id)
	await("", 6)
}

// checkKeptVolume mounts the anonymous volume of an earlier task of the service cache by name. That restores the data,
// and ends the volume's expiry.
func checkKeptVolume(t *testing.T, c *fleet.Fleet) {
	t.Helper()
	const url = "http://node1:8117"
	manager := c.Nodes[0]
	list := func() string {
		return manager.MustMuster("volume", "ls", "--filter", "name=cache", "--format", "{{.Name}} {{.Nodes}} {{.Services}}")
	}
	listed := list()
	kept := regexp.MustCompile(`^(cache\.1\.\w+) node2 \(anonymous at /data, kept until .*\)\n$`).FindStringSubmatch(listed)
	if kept == nil {
		t.Fatalf("want one kept anonymous volume, got %q", listed)
	}
	awaitPage(t, c, goldenPage{URL: url, Body: ""}) // the current task has its own, empty volume
	manager.MustMuster("service", "update", "-q", "--mount-add", "source="+kept[1]+",target=/data", "cache")
	awaitPage(t, c, goldenPage{URL: url, Body: "content of the anonymous volume"})
	c.Eventually("the end of the expiry", fleet.Converge, func() error {
		if listed := list(); listed != kept[1]+" node2 cache\n" {
			return fmt.Errorf("the volumes are %q", listed)
		}
		return nil
	})
}

// checkStackInputs checks that the revision of the stack blog lists its inputs, and that a deploy warns about each input
// that it omits.
func checkStackInputs(t *testing.T, manager *nodes.Node) {
	t.Helper()
	const inputs = "compose.yaml, production.yaml; env files: production.env; profiles: tools; --bind host\n"
	if got := manager.MustMuster("stack", "history", "--format", "{{.Inputs}}", "blog"); got != inputs {
		t.Errorf("the inputs are %q, want %q", got, inputs)
	}
	file := filepath.Join(t.TempDir(), "compose.yaml")
	if err := os.WriteFile(file, []byte(`services: {app: {image: "server:1", deploy: {replicas: 0}}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	r := manager.Muster("stack", "deploy", "--plan", "--resolve-image", "never", "-c", file, "blog")
	if r.Exit != 0 {
		t.Fatalf("the plan fails: %+v", r)
	}
	story.WantOutput(t, r.Stderr, "omits compose files that the previous one used: production.yaml;",
		"omits env files that the previous one used: production.env;", "omits profiles that the previous one used: tools;",
		"omits --bind host")
}

// checkVerdicts checks that the first backup of the volume orders has passed its test, and that the second has failed.
// A restore must therefore name a backup. checkVerdicts returns the ID of the first one.
func checkVerdicts(t *testing.T, manager *nodes.Node) (passed string) {
	t.Helper()
	listed := manager.MustMuster("volume", "backups", "ls", "--format", "{{.ID}} {{.Test}}", "orders")
	ids := regexp.MustCompile(`^(\w+) passed [^,\n]*\n(\w+) failed [^,\n]*\n$`).FindStringSubmatch(listed)
	if ids == nil {
		t.Fatalf("want a backup that has passed and then one that has failed, got:\n%s", listed)
	}
	r := manager.Muster("volume", "backups", "restore", "--force", "orders")
	story.FailsWith(t, r, "the newest backup is doubtful")
	for id, verdict := range map[string]string{ids[1]: "passed", ids[2]: "failed"} {
		if !regexp.MustCompile(`backup ` + id + ` of \S+, which ` + verdict + ` its test`).MatchString(r.Stderr) {
			t.Errorf("want backup %s as a candidate that %s its test:\n%s", id, verdict, r.Stderr)
		}
	}
	return ids[1]
}

// checkDoubtfulRestore runs on a cluster that was restored from the backup. That backup predates the backup tests, so
// only the destination has their verdicts. The service orders must wait until a command names a backup.
func checkDoubtfulRestore(t *testing.T, c *fleet.Fleet, manager *nodes.Node) {
	t.Helper()
	passed := checkVerdicts(t, manager)
	states := manager.MustMuster("service", "ps", "--format", "{{.Node}} {{.CurrentState}}", "orders")
	if strings.Contains(states, manager.Name) {
		t.Fatalf("the service orders has not waited for the choice of a backup:\n%s", states)
	}
	manager.MustMuster("volume", "backups", "restore", "orders", passed)
	awaitOrders(t, c, manager)
}
