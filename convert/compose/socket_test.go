package compose_test

import "testing"

const foundSocket = "/var/run/docker.sock exists on node n1, and may be Docker's; .* mount /run/muster/docker.sock instead; .*x-muster.host"

// A new server lacks the daemon option that provided the socket on the lost one.
func TestLostDockerSocketIsRejected(t *testing.T) {
	const mounts = "/var/run/docker.sock:/a"
	state := newState()
	bindTrial{mounts: mounts, nodes: "/docker.sock", want: "host /var/run/docker.sock, " + foundSocket}.run(t, state)
	bindTrial{mounts: mounts, want: "error .* /run/muster/docker.sock: mount that path instead, and keep the target"}.run(t, state)
}

func TestDockerSocketIsReplacedForGood(t *testing.T) {
	const mounts, replaced = "/var/run/docker.sock:/a", "host /run/muster/docker.sock.*root access to every node.*"
	state := newState()
	bindTrial{mounts: mounts, nodes: "/muster/docker.sock|", want: "error no node has Docker's socket.*"}.run(t, state)
	for _, nodes := range []string{"/muster/docker.sock", "/muster/docker.sock|down", "/docker.sock"} {
		bindTrial{mounts: mounts, nodes: nodes, want: replaced}.run(t, state)
	}
	bindTrial{mounts: mounts, nodes: "/docker.sock", want: replaced + "to mount the socket on node n1 instead, list /var/run/docker.sock in x-muster.host"}.run(t, state)
	bindTrial{mounts: mounts, nodes: "/muster/docker.sock", lists: "host: [/var/run/docker.sock]", want: "host /var/run/docker.sock"}.run(t, state)
}

func TestDockerSocketIsNotReplacedWithoutReports(t *testing.T) {
	for _, b := range []bindTrial{
		{nodes: "old", want: "host /var/run/docker.sock"},
		{nodes: "down", want: "host /var/run/docker.sock"},
		{denied: true, want: "host /var/run/docker.sock"},
		{nodes: "/muster/docker.sock|old", want: "host /var/run/docker.sock, .* node n2 did not report its paths.*mount /run/muster/docker.sock instead"},
		{nodes: "/muster/docker.sock|down", want: "error .* node n2 may have it: start or remove the node; .*mount /run/muster/docker.sock instead"},
	} {
		b.mounts = "/var/run/docker.sock:/a"
		b.run(t, newState())
	}
}

func TestDockerSocketIsReplacedForIdleServices(t *testing.T) {
	const mounts = "/var/run/docker.sock:/a"
	for _, idle := range []string{"scale: 0", "deploy: {mode: replicated-job}, x-muster: {job: {schedule: '@daily'}}"} {
		bindTrial{mounts: mounts, more: idle, nodes: "/muster/docker.sock", want: "host /run/muster/docker.sock, .* is replaced by .*"}.run(t, newState())
		bindTrial{mounts: mounts, more: idle, want: "host /var/run/docker.sock, no node has Docker's socket.*"}.run(t, newState())
	}
}

func TestExistingDockerSocketGetsAWarning(t *testing.T) {
	b := bindTrial{mounts: "/var/run/docker.sock:/a", nodes: "/docker.sock|/muster/docker.sock", want: "host /var/run/docker.sock, " + foundSocket}
	state := newState()
	b.run(t, state)
	b.run(t, state)
	b.lists, b.want = "host: [/var/run/docker.sock]", "host /var/run/docker.sock"
	b.run(t, state)
}

func TestReplacedDockerSocketNamesItsAccess(t *testing.T) {
	const (
		access  = "host /run/muster/docker.sock, [^;]* root access to every node, even with :ro; "
		worker  = "a worker returns 503 [^;]*node.role==manager[^;]*muster.access=read; "
		silence = "to silence this warning, mount that path"
	)
	for _, b := range []bindTrial{
		{nodes: "/muster/docker.sock", want: access + silence},
		{nodes: "/muster/docker.sock|/muster/docker.sock", want: access + worker + silence},
		{nodes: "/muster/docker.sock|/muster/docker.sock reader", want: access + silence},
		{nodes: "/muster/docker.sock|/muster/docker.sock", more: "deploy: {placement: {constraints: [node.role==manager]}}", want: access + silence},
	} {
		b.mounts = "'/var/run/docker.sock:/a:ro'"
		b.run(t, newState())
	}
}

func TestDockerSocketThatIsNotReplacedGetsAWarning(t *testing.T) {
	const (
		short    = "/var/run/docker.sock:/a"
		creating = "{type: bind, source: /var/run/docker.sock, target: /a, bind: {create_host_path: true}}"
		kept     = "host /var/run/docker.sock"
		remedy   = ".* mount /run/muster/docker.sock instead.*"
	)
	for _, b := range []bindTrial{{mounts: short, lists: "bind: host"}, {mounts: creating}} {
		b.nodes, b.want = "/muster/docker.sock", kept+", .* does not exist on node n1, and is not replaced "+remedy
		b.run(t, newState())
		b.nodes, b.want = "/docker.sock", kept+", "+foundSocket
		b.run(t, newState())

		state := newState()
		bindTrial{mounts: short, nodes: "/muster/docker.sock", want: "host /run/muster/docker.sock, .*"}.run(t, state)
		b.nodes, b.want = "down", kept+", .* is no longer replaced "+remedy
		b.run(t, state)
	}
	bindTrial{mounts: short, lists: "bind: host, host: [/var/run/docker.sock]", want: kept}.run(t, newState())

	// Docker's CLI has deployed the stack, which therefore keeps its host paths.
	state := newState()
	bindTrial{mounts: "./data:/d, /run/muster/docker.sock:/a", lists: "bind: host", want: "host .*"}.run(t, state)
	state.Inputs = nil
	bindTrial{mounts: "./data:/d, " + short, nodes: "/muster/docker.sock", want: "host .*, " + kept + ", .* is no longer replaced " + remedy}.run(t, state)
}
