package access

import (
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestBuildHasOneAuditRecord counts the records of each client's builds, and the connections that carry their copies.
func TestBuildHasOneAuditRecord(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 1, 1)
	manager := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"), manager)
	manager.MustMuster("user", "create", "--role", "admin", "alice")
	manager.MustMuster("user", "create", "shop")
	manager.MustMuster("role", "grant", "shop", "deployer,stack=shop")
	manager.MustMuster("user", "create", "--role", "viewer", "viewer")
	root := story.BuildShell{Client: dockerrack.Client(t, manager).With("NETNS=" + manager.Path())}
	dockerrack.InstallPlugin(t, root.Client, "docker-buildx", needs.Cached(t, "docker-plugins/bin/docker-buildx"))
	shells := map[string]story.BuildShell{"root": root}
	for _, user := range []string{"alice", "shop", "viewer"} {
		data := manager.MustMuster("context", "export", user, "-", "--user", user)
		shells[user] = story.BuildShell{Client: root.With("MUSTER_HOST=", "DOCKER_HOST=", "MUSTER_CONTEXT_DATA="+data)}
	}
	const dockerfile, remote = "FROM busybox\nRUN touch /f", "nsenter --net=$NETNS muster "
	const compose = "echo 'services: {a: {build: ., image: a}, b: {build: ., image: b}}' >compose.yaml && "
	built := func(user, name string) string {
		return "ok UseBuilder " + user + " map[names:[docker.io/" + name + ":latest] operation:Build]"
	}

	expect := func(t *testing.T, user, script string, want ...string) {
		t.Helper()
		records, connections := manager.Audited(func() { shells[user].Expect(t, dockerfile, script+" && echo passed", "passed\n$") })
		if slices.Sort(records); !slices.Equal(records, want) {
			t.Errorf("%s: %s: the records are\n%s\nwant\n%s", user, script, strings.Join(records, "\n"), strings.Join(want, "\n"))
		}
		if user == "root" && connections > 0 { // the other users' clients connect over TCP
			t.Errorf("%s: the node opened %d connections", script, connections)
		}
	}

	// The first record opens the node's connection to its manager.
	root.Expect(t, "FROM busybox", "muster build -q .", `^sha256:\w+\n$`)
	expect(t, "root", "muster build -t web .", built("root", "library/web"))
	expect(t, "root", "docker build -t web . && DOCKER_BUILDKIT=0 docker build -t web .", built("root", "library/web"), built("root", "library/web"))
	expect(t, "alice", remote+"build -t web .", built("alice", "library/web"))
	expect(t, "shop", "! "+remote+"build -t web .", "denied CheckBuildImage shop map[builder:(hidden) name:docker.io/library/web:latest]")
	t.Run("other clients and operations", func(t *testing.T) {
		expect(t, "root", compose+"muster compose -p app build", built("root", "library/a"), built("root", "library/b"))
		expect(t, "root", "muster build --check .", "ok UseBuilder root map[operation:Build]")
		expect(t, "root", "muster builder prune -f", "ok UseBuilder root map[operation:Prune]")
		expect(t, "shop", remote+"build -t shop/web .", built("shop", "shop/web"))
		expect(t, "shop", "! "+remote+"builder prune -f", "denied CheckBuildPrune shop map[builder:(hidden)]")
		root.Expect(t, dockerfile, "echo 'services: {web: {build: ., deploy: {replicas: 0}}}' >compose.yaml && muster stack deploy -d --build app >&2 && "+
			"muster audit --filter method=UseBuilder --format '{{.Request.names}}' | grep -c app-web", "\n1\n$")
		records, _ := manager.Audited(func() { shells["viewer"].Expect(t, dockerfile, remote+"build .", "permission denied") })
		if !strings.Contains(strings.Join(records, "\n"), "denied ConnectBuilder viewer") {
			t.Errorf("a viewer's build has the records %q", records)
		}
	})
}
