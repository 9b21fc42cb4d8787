package services

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestEtcdCluster deploys the stack of docs/guides/high-availability.md. No member is ready until it has found a peer
// by hostname, so the deploy converges only if the names of unready tasks resolve.
func TestEtcdCluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	story.BlocksOf(t, "guides/high-availability.md", t.Name())[0].Write(t, dir)
	c := fleet.Start(t, 3, 1)
	first := c.Nodes[0]
	c.Load(pack.Etcd("quay.io/coreos/etcd:v3.5.21"))
	first.MustMuster("stack", "deploy", "--resolve-image", "never", "-c", dir+"/etcd.yaml", "kv")
	etcdctl := func(slot int, args ...string) string {
		t.Helper()
		return strings.TrimSpace(first.MustMuster(append([]string{"exec", fmt.Sprint("kv_etcd.", slot), "etcdctl"}, args...)...))
	}
	etcdctl(1, "--endpoints", "etcd:2379", "put", "before", "the update")
	members, tasks := etcdctl(1, "member", "list"), fleet.IDs(c.Running(first, "kv_etcd"))
	if strings.Count(members, ", started, ") != 3 {
		t.Fatalf("the members are\n%s\nwant three that have started", members)
	}

	first.MustMuster("service", "update", "-q", "--update-monitor", "100ms", "--env-add", "VERSION=2", "kv_etcd")
	if now := fleet.IDs(c.Running(first, "kv_etcd")); len(now) != 3 || slices.ContainsFunc(now, func(id string) bool { return slices.Contains(tasks, id) }) {
		t.Fatalf("the tasks are %v after the update, want three replacements for %v", now, tasks)
	}
	etcdctl(2, "--endpoints", "kv_etcd.3:2379", "put", "then", "after it")
	for slot := 1; slot <= 3; slot++ {
		if got := etcdctl(slot, "get", "--from-key", "a", "--print-value-only"); got != "the update\nafter it" {
			t.Errorf("member %d has the values %q, want both", slot, got)
		}
	}
	if now := etcdctl(3, "member", "list"); now != members {
		t.Errorf("the members changed from\n%s\nto\n%s", members, now)
	}
	if ps := first.MustMuster("service", "ps", "kv_etcd"); strings.Contains(ps, "Failed") {
		t.Errorf("a member failed:\n%s", ps)
	}
}
