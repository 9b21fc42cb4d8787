package upgrades

import (
	"regexp"
	"testing"

	"github.com/muster/muster/integration/internal/kubeuser"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/integration/releases"
	"github.com/muster/muster/proto/format"
)

// TestUpgradeKeepsPods checks that the pods of each release keep running through an upgrade, and then restart in
// place and follow their ConfigMaps.
func TestUpgradeKeepsPods(t *testing.T) {
	for _, release := range releases.Numbered(t) {
		if release.Format >= format.Third { // earlier releases have no Kubernetes API
			t.Run(release.Name(), func(t *testing.T) { upgradeWithPods(t, release) })
		}
	}
}

func upgradeWithPods(t *testing.T, release releases.Release) {
	t.Helper()
	const (
		manifest  = "testdata/upgrade.yaml"
		processes = "jsonpath={.items[*].status.containerStatuses[*]['containerID','restartCount']}"
	)
	bin := t.TempDir()
	install := func(from string) {
		story.MustRunAtRepoRoot(t, `install "$1"/{muster,containerd,runc}* "$2"`, from, bin)
	}
	install(releases.Programs(t, release.Commit))
	c := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 2, Bin: bin, Flags: []string{kubectl.Flag}}), t, 1)
	first := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"), first)
	k := &kubeuser.User{Client: kubectl.New(t, first), T: t, Fleet: c}
	k.Must("apply", "-f", manifest)
	k.Await(`^(\S+ +(2/2 +Running|0/1 +Completed).*\n){6}$`, "get", "pods", "--no-headers")
	unchanged := "^" + regexp.QuoteMeta(k.Must("get", "pods", "-o", processes)) + "$"

	install(needs.Runtime(t, "muster"))
	t.Log(first.MustMuster("swarm", "upgrade", "--monitor", "0s"))
	k.Await(unchanged, "get", "pods", "-o", processes)
	k.Must("annotate", "-f", manifest, "written=before-finalize")
	first.MustMuster("swarm", "upgrade", "--finalize")
	k.Must("patch", "configmap", "settings", "-p", `{"data":{"color":"blue"}}`)
	k.Must("annotate", "-f", manifest, "--overwrite", "written=after-finalize")
	owners := []string{"pod/bare", "deployment/web", "statefulset/db"}
	for _, owner := range owners {
		k.Await("^blue$", "exec", owner, "-c", "app", "--", "cat", "/settings/color")
	}
	k.Expect(unchanged, "get", "pods", "-o", processes)

	for _, owner := range owners {
		k.Run("", "exec", owner, "-c", "app", "--", "kill", "-USR1", "1") // the exit may also kill this command
		k.Await("^start\nstart\n$", "exec", owner, "-c", "app", "--", "cat", "/data/starts")
	}
	k.Must("delete", "pod", "db-0")
	k.Await("^default$", "exec", "db-0", "-c", "app", "--", "cat", "/var/run/secrets/kubernetes.io/serviceaccount/namespace")
}
