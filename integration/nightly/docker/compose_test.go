package docker

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/muster/muster/client"
	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/spec"
)

type serviceSpec = clusterpb.ServiceSpec

// composeDifferences lists the keys that "muster stack deploy" treats differently from "docker stack
// deploy". Each entry has the services that use the key, and a function that erases the difference
// from a spec.
var composeDifferences = []struct {
	key, services string
	erase         func(*serviceSpec)
}{
	{"depends_on", "wordpress_wordpress", func(s *serviceSpec) { s.DependsOn = nil }},
	{"links", "redis_primary redis_replica", func(s *serviceSpec) { s.DependsOn, s.Task.Networks[0].Aliases = nil, nil }},
	{"container_name", "gitea_server", func(s *serviceSpec) { s.Task.Networks[0].Aliases = nil }},
	{"ipv4_address", "spark_master", func(s *serviceSpec) { s.Task.Networks[0].Addresses = nil }},
	{"host_ip", "mongo_express", func(s *serviceSpec) { s.Ports[0].HostIp = "" }},
	{"restart", "airflow_init", func(s *serviceSpec) { s.Task.Restart = nil }},
	{"privileged", "jenkins_docker", func(s *serviceSpec) { pod.Main(s.Task).Privileged = false }},
	{"devices", "homeassistant_core", func(s *serviceSpec) { pod.Main(s.Task).Devices = nil }},
	{"security_opt", "vault_server", func(s *serviceSpec) { pod.Main(s.Task).NoNewPrivileges = false }},
	{"security_opt", "netdata_agent", func(s *serviceSpec) { pod.Main(s.Task).Apparmor = "" }},
	{"oom_score_adj", "postgres_db", func(s *serviceSpec) { pod.Main(s.Task).OomScoreAdj = 0 }},
	{"shm_size", "gitlab_gitlab", func(s *serviceSpec) { s.Task.ShmBytes = 0 }},
	{"tmpfs", "vault_server", func(s *serviceSpec) { pod.Main(s.Task).Mounts = nil }},
	{"pid", "netdata_agent", func(s *serviceSpec) { s.Task.Pid = 0 }},
	{"ipc", "ollama_server", func(s *serviceSpec) { s.Task.Ipc = 0 }},
	{"network_mode", "homeassistant_core", func(s *serviceSpec) { s.Task.Networks = nil }},
	{"volumes", "nginx_web_server caddy_caddy", func(s *serviceSpec) {
		c := pod.Main(s.Task)
		c.Files, c.Mounts = nil, slices.DeleteFunc(c.Mounts, func(m *clusterpb.Mount) bool { return m.GetBind() != nil })
	}},
	{"volumes", "gitea_server", func(s *serviceSpec) { // no node has the source
		c := pod.Main(s.Task)
		c.Mounts = slices.DeleteFunc(c.Mounts, func(m *clusterpb.Mount) bool { return m.GetTarget() == "/data" })
	}},
}

// TestComposeSideBySide deploys the projects of convert/compose with docker on one cluster and
// with muster on another, and compares the services. The nodes are drained: nothing runs.
func TestComposeSideBySide(t *testing.T) {
	t.Parallel()
	theirNode, ourNode := drainedNode(t), drainedNode(t)
	api := dockercli.New(t, filepath.Join(theirNode.RunDir(), "docker.sock")).With("MUSTER_HOST=unix://" + ourNode.Socket())
	projects, err := filepath.Glob(filepath.Join(projectsFor(t, ourNode), "*.yaml"))
	if err != nil || len(projects) < 40 {
		t.Fatalf("%d projects: %v", len(projects), err)
	}
	for _, path := range projects {
		name := strings.TrimSuffix(filepath.Base(path), ".yaml")
		t.Run(name, func(t *testing.T) {
			args := []string{"stack", "deploy", "--detach", "--resolve-image", "never", "-c", path, name}
			api.Must(t, args...)
			api.Run(t, filepath.Join(checkout.Dir(), "bin", "muster"), args...)
		})
	}
	theirs, ours := specsOn(t, theirNode), specsOn(t, ourNode)
	if diff := cmp.Diff(slices.Sorted(maps.Keys(theirs)), slices.Sorted(maps.Keys(ours))); t.Failed() || diff != "" {
		t.Fatalf("services (-docker +muster):\n%s", diff)
	}
	for name, s := range ours {
		if a, b := withoutKnownDifferences(theirs[name], ""), withoutKnownDifferences(s, ""); !sameService(a, b) {
			t.Errorf("%s (-docker +muster):\n%s", name, cmp.Diff(a, b, protocmp.Transform()))
		}
	}

	page, err := os.ReadFile(filepath.Join(checkout.Dir(), "docs/reference/compose.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, listed, _ := strings.Cut(string(page), "## Differences from docker stack deploy")
	listed, _, _ = strings.Cut(listed, "\n## ")
	for _, d := range composeDifferences {
		if !strings.Contains(listed, "`"+d.key+"`") {
			t.Errorf("docs/reference/compose.md does not list the difference in %s", d.key)
		}
		for name := range strings.FieldsSeq(d.services) {
			if sameService(withoutKnownDifferences(theirs[name], d.key), withoutKnownDifferences(ours[name], d.key)) {
				t.Errorf("%s does not differ in %s", name, d.key)
			}
		}
	}
}

// projectsFor returns a copy of the projects that mounts a node's socket instead of Docker's. A deploy replaces Docker's
// socket only if the nodes have the default run directory.
func projectsFor(t *testing.T, n *nodes.Node) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(checkout.Dir(), "convert/compose/testdata/projects"))); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"portainer.yaml", "traefik.yaml"} {
		path := filepath.Join(dir, name)
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		replaced := strings.Replace(string(text), "/var/run/docker.sock:", filepath.Join(n.RunDir(), "docker.sock")+":", 1)
		if err := os.WriteFile(path, []byte(replaced), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func drainedNode(t *testing.T) *nodes.Node {
	t.Helper()
	n := fleet.Start(t, 1, 1).Nodes[0]
	n.MustMuster("node", "update", "--availability", "drain", "self")
	return n
}

// specsOn returns the specs of all services by name.
func specsOn(t *testing.T, n *nodes.Node) map[string]*serviceSpec {
	t.Helper()
	views, err := client.ListServices(t.Context(), story.ServiceAPI(t, n))
	if err != nil {
		t.Fatal(err)
	}
	specs := make(map[string]*serviceSpec)
	for _, v := range views {
		specs[v.GetService().GetSpec().GetName()] = v.GetService().GetSpec()
	}
	return specs
}

// withoutKnownDifferences returns a copy of s with its known differences erased. The except parameter
// names one key whose difference is kept.
func withoutKnownDifferences(s *serviceSpec, except string) *serviceSpec {
	s = proto.CloneOf(s)
	c := pod.Main(s.GetTask())
	c.Image = strings.TrimSuffix(c.GetImage(), ":latest") // docker spells out the default tag
	for _, d := range composeDifferences {
		if d.key != except && slices.Contains(strings.Fields(d.services), s.GetName()) {
			d.erase(s)
		}
	}
	return s
}

// sameService reports whether two specs are equal, ignoring list order and explicit defaults.
func sameService(a, b *serviceSpec) bool {
	rest := func(s *serviceSpec) *serviceSpec {
		s = proto.CloneOf(s)
		// Keep the networks in this comparison, because SameTask ignores aliases and addresses.
		s.Task = &clusterpb.TaskSpec{Networks: s.GetTask().GetNetworks()}
		slices.SortFunc(s.Ports, port.Compare)
		if s.Update != nil {
			s.Update.Parallelism = new(spec.Parallelism(s.Update))
		}
		return s
	}
	return spec.SameTask(a.GetTask(), b.GetTask(), nil, nil) && proto.Equal(rest(a), rest(b))
}
