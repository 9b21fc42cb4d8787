package services

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/dockercli"
	"github.com/muster/muster/integration/internal/kubeuser"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/kubectl"
	"github.com/muster/muster/integration/pack"
)

// TestCrun runs each kind of container on a node with crun, and changes the node's runtime while they run.
func TestCrun(t *testing.T) {
	t.Parallel()
	const secret = "only-in-memory"
	f := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 1, Crun: true, Flags: []string{kubectl.Flag}}), t, 1)
	n := f.Nodes[0]
	f.Load(pack.Busybox("busybox:latest"), n)
	s := accessScenario{f, n, n}
	k := &kubeuser.User{Client: kubectl.New(t, n), T: t, Fleet: f}
	k.Must("create", "secret", "generic", "login", "--from-literal=PASSWORD="+secret)
	k.Apply(kubeuser.SecretPod)
	s.run(t, `muster service create -q --name web --update-monitor 0s --init --health-cmd true --health-interval 1s busybox sleep 1000
		muster run -d --name first busybox sleep 1000`, ``)
	k.Must("wait", "--for=condition=Ready", "pod/app", kubeuser.Timeout)
	expectRuncContainers(t, n, 0)
	expectDefaultRuntime(t, n, "crun")

	t.Run("commands that cannot run", func(t *testing.T) {
		s.run(t, `muster exec web nope || echo $?; muster exec web /etc || echo $?`, `^muster: "nope": executable file not found in \$PATH\n127\n.*\n126\n$`)
		s.run(t, `for c in nope /etc/passwd; do muster run --rm busybox $c 2>/dev/null || echo $?; done`, `^127\n126\n$`)
	})
	t.Run("OOM score of commands and health checks", func(t *testing.T) {
		s.run(t, `muster run -d --name scored --oom-score-adj 300 -e 'DECOY="oomScoreAdj":7' --health-interval 100ms \
				--health-cmd 'cat /proc/self/oom_score_adj >>/checks' busybox sleep 1000 >/dev/null
			muster exec scored sh -c 'cat /proc/self/oom_score_adj; until [ -s /checks ]; do sleep 0.1; done; head -n 1 /checks'
			muster rm -f scored >/dev/null`, `^300\n300\n$`)
	})
	t.Run("own seccomp profile", func(t *testing.T) {
		s.run(t, `for errno in 28 30; do
			echo '{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{"names": ["mkdir", "mkdirat"], "action": "SCMP_ACT_ERRNO", "errnoRet": '$errno'}]}' >profile
			muster run --rm --security-opt seccomp=profile busybox mkdir /new || true
		done`, `No space left on device\n.*Read-only file system\n$`)
	})
	t.Run("mount flags", func(t *testing.T) {
		s.run(t, `muster volume create -o type=none -o o=bind,ro,noexec -o device=$PWD host
			muster run --rm -v host:/a --tmpfs /b:exec busybox grep ' /[ab] ' /proc/mounts | cut -d' ' -f2,4 | sort`,
			`/a ro,.*noexec.*\n/b rw,nosuid,nodev,relatime`)
		s.run(t, `muster run --rm -v data:/data:ro busybox mkdir /data/new || true`, `Read-only file system\n$`)
	})
	k.Await(`typo.*exec: \(a command that may contain a secret\): no such file`, "get", "events")
	story.ExpectNoFileContains(t, n.StateDir(), secret)
	story.ExpectNoFileContains(t, filepath.Join(n.RunDir(), "runc"), secret)

	n.Restart("--oci-runtime", "runc")
	k.Await("^"+secret, "exec", "app", "--", "sh", "-c", "echo $PASSWORD")
	s.run(t, `muster exec web true; muster pause first; muster unpause first; muster restart -t 0 first`, ``)
	expectRuncContainers(t, n, 1)
	expectDefaultRuntime(t, n, "runc")

	n.Restart()
	k.Await(`app +1/1 +Running +0 `, "get", "pods")
	s.run(t, `muster exec first true; muster restart -t 0 first; muster exec first grep Seccomp: /proc/1/status /proc/self/status`, `\t2\n.*\t2\n$`)
	expectRuncContainers(t, n, 0)

	k.ShareNamespaces("crun", true)
	expectRuncContainers(t, n, 0)
	story.OpenRunDir(t, n)
	k.ShareNamespaces("mapped", false)
}

// TestContainerKeepsItsCrun selects another crun, whose exec command fails, while a container runs.
func TestContainerKeepsItsCrun(t *testing.T) {
	t.Parallel()
	f := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 1, Crun: true}), t, 1)
	n := f.Nodes[0]
	f.Load(pack.Busybox("busybox:latest"), n)
	s := accessScenario{f, n, n}
	s.run(t, `muster run -d --name first busybox sleep 1000`, ``)

	other := filepath.Join(t.TempDir(), "crun")
	script := "#!/bin/sh\n" + `case "$*" in *--process*) exit 1; esac; exec "$MUSTER_OCI_RUNTIME" "$@"`
	if err := os.WriteFile(other, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	n.Restart("--oci-runtime", other)
	s.run(t, `until muster container exec first true; do sleep 0.2; done`, ``)
}

func expectDefaultRuntime(t *testing.T, n *nodes.Node, want string) {
	t.Helper()
	docker := dockercli.New(t, filepath.Join(n.RunDir(), "docker.sock"))
	got := docker.Run(t, dockercli.Program(t), "info", "--format", "{{.DefaultRuntime}}")
	if got != want+"\n" {
		t.Errorf("docker info shows the runtime %q, want %s", got, want)
	}
}

// expectRuncContainers counts the containers that have a state file of runc.
func expectRuncContainers(t *testing.T, n *nodes.Node, want int) {
	t.Helper()
	if have, _ := filepath.Glob(filepath.Join(n.RunDir(), "runc/muster/*/state.json")); len(have) != want {
		t.Errorf("runc runs %v, want %d containers", have, want)
	}
}

// TestCrunSelfTest starts a daemon with programs that cannot replace runc.
func TestCrunSelfTest(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "ann's crun") // the wrapper must quote the path
	n := nodes.Build(t, nodes.Config{Nodes: 1, Crun: true, Flags: []string{"--oci-runtime", program}}).Nodes[0]
	editSpec := func(edit string) string {
		return `[ "$3" != run ] || sed -i '` + edit + `' "$5/config.json"; exec "$MUSTER_OCI_RUNTIME" "$@"`
	}
	for want, script := range map[string]string{
		"is not crun":               "echo runc version 1",
		"the container did not run": "echo crun version 1",
		"instead of EPERM":          editSpec(`s/"seccomp":/"ignored":/`),
		"instead of ENOSYS":         editSpec(`s/"defaultErrnoRet":/"ignored":/`),
		"is not in the cgroup":      editSpec(`s/"cgroupsPath":"[^"]*/&2/`),
	} {
		if err := os.WriteFile(program, []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		if got := nodes.FailedStart(n); !strings.Contains(got, want) {
			t.Errorf("the daemon printed %q, want %q", got, want)
		}
	}
	if left := n.Leftovers(); len(left) > 0 {
		t.Errorf("leftovers:\n%s", left)
	}
}
