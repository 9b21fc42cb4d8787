package golden

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/releases"
	"github.com/muster/muster/proto/format"
)

// goldenContents is contents.json: the cluster as the release's own client showed it.
type goldenContents struct {
	// Stopped is when the nodes were powered off.
	Stopped   time.Time
	UnlockKey string
	// Running is the number of running tasks by service. Responses is the response body by published port.
	Running   map[string]int
	Responses map[string]string
	// The State queries are replayed both on a cluster started from the state directories and on a cluster restored
	// from the backup. The Nodes queries are replayed only on a cluster started from the state directories.
	State, Nodes []goldenQuery
	// Pages are the manager's responses for routes and standalone containers.
	Pages []goldenPage
	// The argument of a Kubernetes query is a path of the API.
	Kubernetes []goldenQuery
}

func readContents(t *testing.T, release releases.Release) (contents goldenContents) {
	t.Helper()
	data, err := os.ReadFile(release.Golden("contents.json"))
	if err := errors.Join(err, json.Unmarshal(data, &contents)); err != nil {
		t.Fatal(err)
	}
	return contents
}

// skew returns the offset of a clock that shows a minute after the nodes were powered off.
func (c goldenContents) skew() time.Duration { return time.Until(c.Stopped.Add(time.Minute)) }

type goldenQuery struct {
	Args   []string
	Output []any
}

const (
	goldenDir         = "/tmp/mn254-golden"
	goldenRegistryDir = goldenDir + "/registries"
)

// goldenRack builds a manager, a worker and a spare node that run the muster in bin, and the other programs in
// helpers. Its addresses and directories are fixed, because state directories contain both.
func goldenRack(t *testing.T, bin, helpers string) *nodes.Rack {
	t.Helper()
	return nodes.Build(t, nodes.Config{
		Nodes: 2, Spare: 1, Number: 254, Dir: goldenDir, Bin: bin,
		Flags: []string{"--bin-dir", helpers, "--registry-dir", goldenRegistryDir, kubectl.Flag},
	})
}

// Check opens the state directories, the contexts and the backup that a release wrote.
func Check(t *testing.T, release releases.Release) {
	t.Helper()
	contents := readContents(t, release)
	older := expectStopFirst(contents.State)
	skew := contents.skew()
	c := fleet.Of(goldenRack(t, skewedBin(t, skew), needs.Runtime(t)), t)
	manager, worker, spare := c.Nodes[0], c.Nodes[1], c.Spare[0]
	for _, n := range c.Nodes {
		story.MustRunAtRepoRoot(t, `tar --extract --xattrs --xattrs-include='*' --numeric-owner --file "$1" -C "$2"`, release.Golden(n.Name+".tar.gz"), n.StateDir())
	}
	// Format 4 adds route options, bindings, receivers and the protection of volumes.
	fourth := release.Format >= format.Fourth
	// Format 5 adds leases, trusts, image updates and created join tokens.
	fifth := release.Format >= format.Fifth
	// Format 6 adds silences, kept anonymous volumes, the inputs of deploys and verdicts at the destination.
	sixth := release.Format >= format.Sixth
	if fourth {
		extractRepositories(t, c, release)
	}
	notifications := listenForNotifications(t, c)
	c.Start()
	unlock := manager.MusterCommand(t.Context(), "swarm", "unlock")
	unlock.Stdin = strings.NewReader(contents.UnlockKey)
	if r, err := manager.Run(unlock); err != nil || r.Exit != 0 {
		t.Fatalf("unlock: %+v, %v", r, err)
	}
	awaitServing(c, contents)
	checkPages(t, c, contents.Pages)
	replayKubernetes(t, c, manager, contents.Kubernetes)
	awaitStopFirst(t, c, manager, older)
	replay(t, "state directory", manager, slices.Concat(contents.State, contents.Nodes))
	checkContexts(t, release, worker)
	if fourth {
		checkRouteOptions(t, c)
		checkRoles(t, c, release)
		checkSnapshotAndBackup(t, manager)
	}
	if fifth {
		awaitFence(t, c)
		checkTrust(t, c, release, time.Now().Add(skew))
		checkImageUpdates(t, c)
		checkJoinTokens(t, c, release)
	}
	if sixth {
		checkKeptVolume(t, c)
		checkStackInputs(t, manager)
		checkVerdicts(t, manager)
		checkSilence(t, c, manager)
	}

	manager.MustMuster("swarm", "upgrade", "--finalize")
	manager.MustMuster("service", "update", "-q", "--force", "web")
	awaitServing(c, contents)
	checkPages(t, c, contents.Pages)

	worker.Kill()
	if fourth {
		notifications.await(c, worker.Name)
		manager.MustMuster("volume", "failover", "--yes", "ledger")
		awaitLedger(t, c, manager, "standby")
	}
	if fifth { // the volume journal fails over automatically
		awaitPage(t, c, goldenPage{URL: "http://node1:8116", Body: "content of the standby"})
	}
	manager.Kill()
	if fourth {
		extractRepositories(t, c, release)
	}
	spare.Start()
	spare.MustMuster("swarm", "restore", "--yes", "--advertise-addr", spare.Addr.String(),
		"--identity-file", release.Golden("backup.key"), release.Golden("backup.age"))
	awaitNewBackup(t, c, spare, contents.State)
	replayKubernetes(t, c, spare, contents.Kubernetes)
	awaitStopFirst(t, c, spare, older)
	replay(t, "backup", spare, contents.State)
	if fourth {
		spare.MustMuster("node", "rm", "--force", manager.Name, worker.Name)
		awaitLedger(t, c, spare, "backup")
	}
	if sixth {
		checkStackInputs(t, spare)
		checkDoubtfulRestore(t, c, spare)
		checkSilence(t, c, spare)
	}
}

// scheduleQuery returns the index of the query that shows the backup schedule.
func scheduleQuery(queries []goldenQuery) int {
	return slices.IndexFunc(queries, func(q goldenQuery) bool { return slices.Contains(q.Args, "backup") })
}

// awaitNewBackup waits for the scheduled backup that a restore triggers. That backup changes the schedule's
// LastSuccess field, so awaitNewBackup removes the field from the expected output in queries.
func awaitNewBackup(t *testing.T, c *fleet.Fleet, n *nodes.Node, queries []goldenQuery) {
	t.Helper()
	q := queries[scheduleQuery(queries)]
	recorded := q.Output[0].(map[string]any)
	c.Eventually("a backup after the restore", fleet.Converge, func() error {
		now := parseOutput(n.MustMuster(q.Args...))[0].(map[string]any)
		last, _ := now["LastSuccess"].(map[string]any)
		if at, _ := last["At"].(string); at <= recorded["LastSuccess"].(map[string]any)["At"].(string) {
			return fmt.Errorf("the schedule is %v", now)
		}
		return nil
	})
	delete(recorded, "LastSuccess")
	t.Cleanup(func() {
		// The nodes are still running, and a volume's backup may add files during the removal.
		c.Eventually("the removal of the backups", fleet.Converge, func() error { return os.RemoveAll(recorded["Destination"].(string)) })
	})
}

// skewedBin returns a directory with a copy of muster whose clock is offset by skew. The golden files
// then never age: no certificate or token expires, no event is dropped and no schedule becomes due.
func skewedBin(t *testing.T, skew time.Duration) string {
	t.Helper()
	dir := t.TempDir()
	err := nodes.WriteSkewed(filepath.Join(dir, "muster"), filepath.Join(needs.Runtime(t, "muster"), "muster"), skew)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skipf("the golden state directories contain an amd64 image: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(filepath.Join(needs.Runtime(t), "muster-container"), filepath.Join(dir, "muster-container")); err != nil {
		t.Fatal(err)
	}
	return dir
}

// awaitServing waits until every node serves the contents of the secret, the configs and the volume,
// and all tasks run.
func awaitServing(c *fleet.Fleet, contents goldenContents) {
	for port, want := range contents.Responses {
		for _, n := range c.Nodes {
			url := "http://" + n.Addr.String() + ":" + port
			c.Eventually(url+" to respond with "+want, fleet.Converge, func() error {
				got, err := c.Clients[0].Get(url)
				if err == nil && got != want {
					err = fmt.Errorf("the response is %q", got)
				}
				return err
			})
		}
	}
	for service, tasks := range contents.Running {
		c.AwaitRunning(service, tasks)
	}
}

// contextClient returns a function that runs a command with the release's stored contexts instead of the node's socket.
func contextClient(t *testing.T, release releases.Release, from *nodes.Node) func(args string) nodes.Result {
	t.Helper()
	dir := t.TempDir()
	// Copy the files with mode 600. git does not keep that mode, and muster rejects a credential that others can read.
	story.MustRunAtRepoRoot(t, `install -m 600 "$1"/* "$2"`, release.Golden("contexts"), dir)
	return func(args string) nodes.Result {
		cmd := from.MusterCommand(t.Context(), strings.Fields(args)...)
		cmd.Env = append(cmd.Env, "MUSTER_HOST=", "MUSTER_CONTEXT_DIR="+dir)
		return story.Try(from.Run(cmd)).Must(t)
	}
}

// checkContexts authenticates with the exported context and with the stored ones.
func checkContexts(t *testing.T, release releases.Release, from *nodes.Node) {
	t.Helper()
	muster := contextClient(t, release, from)
	for _, step := range []struct{ args, want string }{
		{"context show", "certificate"},
		{"auth whoami", "alice"},
		{"--context token auth whoami", "alice"},
		{"context import imported " + release.Golden("context.json"), "imported"},
		{"--context imported service ls", "shop_app"},
	} {
		if r := muster(step.args); r.Exit != 0 || !strings.Contains(r.Stdout, step.want) {
			t.Errorf("muster %s: %+v; want %q", step.args, r, step.want)
		}
	}
}

// replay runs the recorded commands. Their output may have gained fields and lines, but must not have
// lost any.
func replay(t *testing.T, source string, n *nodes.Node, queries []goldenQuery) {
	t.Helper()
	for _, q := range queries {
		if err := contains(parseOutput(n.MustMuster(q.Args...)), q.Output, volatileFields[strings.Join(q.Args[:2], " ")]); err != nil {
			t.Errorf("%s: muster %s: %v", source, strings.Join(q.Args, " "), err)
		}
	}
}

// parseOutput returns the JSON values that a command printed, or else its lines.
func parseOutput(out string) (values []any) {
	for decoder := json.NewDecoder(strings.NewReader(out)); decoder.More(); {
		var v any
		if decoder.Decode(&v) != nil {
			values = nil
			for line := range strings.Lines(out) {
				values = append(values, strings.TrimSuffix(line, "\n"))
			}
			break
		}
		values = append(values, v)
	}
	return values
}

// volatileFields are the fields, by command, that depend on the host, the clock or the running tasks.
var volatileFields = map[string][]string{
	"node inspect":    {"Description", "Status", "ManagerStatus", "UpdatedAt", "Version"},
	"service inspect": {"Pods", "JobStatus", "UpdatedAt", "Version"},
	"service history": {"Created"},
	"stack history":   {"Created"},
}

// contains returns an error unless got has every field of want, apart from the ignored fields. Each list in
// got must contain the elements of want's list, in the same order.
func contains(got, want any, ignored []string) error {
	switch want := want.(type) {
	case map[string]any:
		object, _ := got.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(want)) {
			if err := contains(object[key], want[key], ignored); err != nil && !slices.Contains(ignored, key) {
				return fmt.Errorf("%s: %w", key, err)
			}
		}
	case []any:
		rest, _ := got.([]any)
		for i, element := range want {
			at := slices.IndexFunc(rest, func(v any) bool { return contains(v, element, ignored) == nil })
			if len(rest) == 0 {
				return fmt.Errorf("element %d is missing: %v", i, element)
			}
			if at < 0 {
				return fmt.Errorf("element %d: %w", i, contains(rest[0], element, ignored))
			}
			rest = rest[at+1:]
		}
	default:
		if got != want {
			return fmt.Errorf("got %v, want %v", got, want)
		}
	}
	return nil
}
