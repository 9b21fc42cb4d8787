package docker

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/internal/goldentest"
)

// dockerGroups lists the docker command groups that are covered completely: each of their commands
// must have a row.
var dockerGroups = []string{"config", "network", "node", "secret", "service", "stack", "swarm", "volume"}

// dockerRow tests one command of the docker CLI for docs/reference/docker-cli.md.
type dockerRow struct {
	command string
	// script runs the command and checks its effect. It is run by sh -eu with the
	// functions of dockerrack's testdata/rows.sh and the variables of dockerrack.Hosts.Client.
	script string
	// want is an optional regular expression for the script's output.
	want string
	// rejected means that the script is a single command, which must fail with status 501.
	rejected bool
	// instead is the text that the table shows in place of "works", for a command whose support needs a caveat.
	instead string
}

// TestDockerCLI bootstraps, uses and tears down a cluster with only the docker command. Each row
// builds on the previous ones.
func TestDockerCLI(t *testing.T) {
	t.Parallel()
	rack := dockerrack.New(t)
	rack.Start()
	rows := slices.Concat(swarmRows, fileRows("secret"), fileRows("config"), serviceRows, nodeRows, networkRows, volumeRows,
		systemRows, containerRows, imageRows, stackRows, leavingRows)
	results := make(map[string]string)
	for _, row := range rows {
		if !t.Run(row.command, func(t *testing.T) { results[row.command] = row.run(t, rack) }) {
			return
		}
	}
	for _, group := range dockerGroups {
		for _, command := range commandsOf(t, rack.Client, group) {
			if results[command] == "" {
				t.Errorf("docker %s has no row in the command table", command)
			}
		}
	}
	goldentest.Compare(t, "../../../../docs/reference/docker-cli.md", dockerTable(results))
}

// run returns the command's entry for the table.
func (r dockerRow) run(t *testing.T, rack dockerrack.Hosts) string {
	t.Helper()
	if r.rejected {
		operation, _, _ := strings.Cut(rejectionReason(t, rack, r.script), " is not supported")
		return "fails, because `" + operation + "` [returns 501](engine-api.md#operations)"
	}
	if out := dockerrack.RunScript(t, rack.Client, r.script); !regexp.MustCompile(r.want).MatchString(out) {
		t.Fatalf("%s\nprinted\n%s\nwant %s", r.script, out, r.want)
	}
	return cmp.Or(r.instead, "works")
}

// rejectionReason returns the reason that the command prints. docker does not show the HTTP status, so a
// proxy records it.
func rejectionReason(t *testing.T, rack dockerrack.Hosts, command string) string {
	t.Helper()
	var status atomic.Int64
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "docker" },
		Transport: dockerrack.SocketTransport(dockerrack.Socket(rack.Nodes[0])),
		ModifyResponse: func(r *http.Response) error {
			status.Store(int64(r.StatusCode))
			return nil
		},
	})
	defer proxy.Close()
	out := dockerrack.RunScript(t, rack.Client.With("DOCKER_HOST=tcp://"+proxy.Listener.Addr().String()), "! "+command+" 2>&1")
	_, reason, ok := strings.Cut(out, "Error response from daemon: ")
	if !ok || status.Load() != http.StatusNotImplemented {
		t.Fatalf("%s: the last status is %d, want 501: %s", command, status.Load(), out)
	}
	return strings.TrimSpace(reason)
}

// commandsOf reads a group's commands from its help. It points docker to an unreachable daemon, so that
// docker hides no commands.
func commandsOf(t *testing.T, c dockercli.Client, group string) (commands []string) {
	t.Helper()
	help := c.With("DOCKER_HOST=unix:///nonexistent").Must(t, group, "--help")
	_, list, _ := strings.Cut(help, "\nCommands:\n")
	for _, m := range regexp.MustCompile(`(?m)^  ([a-z][a-z-]*) `).FindAllStringSubmatch(list, -1) {
		commands = append(commands, group+" "+m[1])
	}
	if len(commands) == 0 {
		t.Fatalf("no commands in the help of docker %s:\n%s", group, help)
	}
	return commands
}

// dockerTable returns the page. Commands that simply work share one row per group.
func dockerTable(results map[string]string) string {
	var page, others strings.Builder
	page.WriteString(`# Docker CLI support

These commands of Docker's own CLI are tested against muster's [Engine API](engine-api.md). For the flags of the muster
CLI, see [Docker flags in muster](docker-flags.md).

[TestDockerCLI](../../integration/nightly/docker/docker_cli_test.go) generates this page. It runs each command on two
real nodes, but does not try every flag. Each row after the first covers all of its group's subcommands.

| group | commands that work |
|---|---|
`)
	working := make(map[string][]string)
	for _, command := range slices.Sorted(maps.Keys(results)) {
		group, rest, _ := strings.Cut(command, " ")
		switch {
		case results[command] != "works":
			fmt.Fprintf(&others, "| `docker %s` | %s |\n", command, results[command])
		case slices.Contains(dockerGroups, group):
			working["docker "+group] = append(working["docker "+group], rest)
		default:
			working["docker"] = append(working["docker"], command)
		}
	}
	for _, group := range slices.Sorted(maps.Keys(working)) {
		fmt.Fprintf(&page, "| `%s` | `%s` |\n", group, strings.Join(working[group], "`, `"))
	}
	return page.String() + "\n| other commands | result |\n|---|---|\n" + others.String() + standaloneCommands
}

// standaloneCommands lists the commands that TestStandaloneClients covers.
const standaloneCommands = "\n" +
	"On one node, [another test](../../integration/nightly/docker/standalone_clients_test.go) runs `docker run`,\n" +
	"`docker port`, `docker build` (with and without Buildx) and `docker compose`. See the\n" +
	"[tested versions](../guides/integrations.md#tested-clients).\n"
