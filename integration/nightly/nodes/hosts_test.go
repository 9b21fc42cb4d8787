package nodes

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/internal/localregistry"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// startHost starts one node through a shell script, which has its own mount namespace. The script gets the daemon's
// command line as its arguments, and the node's directory as $0.
func startHost(t *testing.T, script string) (*fleet.Fleet, story.BuildShell) {
	t.Helper()
	rack := nodes.Build(t, nodes.Config{Nodes: 1, Command: func(n *nodes.Node) []string {
		return append([]string{"unshare", "--mount", "sh", "-ec", script, n.Dir}, nodes.DaemonCommand(n)...)
	}})
	rack.Start()
	return fleet.Of(rack, t), story.BuildShell{Client: dockerrack.Client(t, rack.Nodes[0])}
}

func TestHostWithoutMemoryCgroup(t *testing.T) {
	t.Parallel()
	f, s := startHost(t, `cd /sys/fs/cgroup
		if [ -f cgroup.controllers ]; then
			sed s/memory// cgroup.controllers >$0/controllers
			mount --bind $0/controllers cgroup.controllers
		else
			umount -l memory
		fi
		exec "$@"`)
	f.Load(pack.Busybox("busybox:latest"))
	const remedy = "memory cgroup.*cgroup_enable=memory"
	s.Expect(t, "", "muster run --rm -m 64m busybox echo ran", `^WARNING: Limit ignored.*`+remedy+`[^\n]*\nran\n$`)
	s.Expect(t, "", "muster run -d --name db --memory-reservation 32m busybox sleep 1000 && docker update -m 64m --memory-swap 64m --cpus 1 db && echo ok", remedy+".*ok\n$")
	s.Expect(t, "FROM busybox\nRUN true", "docker build -m 64m .", remedy+".*Successfully built")
	s.Expect(t, "", "docker info -f '{{.MemoryLimit}} {{.SwapLimit}} {{.PidsLimit}} {{.Warnings}}'", `^false \w+ true .*memory cgroup`)
	s.Expect(t, "", "muster info", "memory cgroup")
	s.Expect(t, "", "muster node doctor", remedy)
	s.Expect(t, "", "muster swarm init && "+runJob+"--reserve-memory 32m busybox true && echo ok", "ok\n$")
	s.Expect(t, "", runJob+"--name limited --limit-memory 64m busybox true; muster service ps --no-trunc limited", "Rejected.*"+remedy)
}

const runJob = "timeout 60 muster service create -q --mode replicated-job --restart-condition none "

func TestHostWithNoexecDirectories(t *testing.T) {
	t.Parallel()
	f, s := startHost(t, `for dir in state run; do mount -o bind,noexec $0/$dir $0/$dir; done
		mkdir $0/state/containerd
		mount -t tmpfs -o noexec tmpfs $0/state/containerd
		exec "$@"`)
	f.Load(pack.Busybox("busybox:latest"))
	s.Expect(t, "FROM busybox\nRUN echo built >/f", "muster build -q -t app . && muster run --rm app cat /f", `^sha256:\w+\nbuilt\n$`)
}

func TestHostWithStateOnOverlayfs(t *testing.T) {
	t.Parallel()
	f, s := startHost(t, `cd $0; mkdir l u w; mount -t overlay -o lowerdir=l,upperdir=u,workdir=w overlay state; exec "$@"`)
	f.Load(pack.Busybox("busybox:latest"))
	const cause = "cannot write to the overlay file system"
	s.Expect(t, "", "muster node doctor", cause+".*exit 1")
	s.Expect(t, "", "muster run --rm busybox true", cause+".*exit 125")
	s.Expect(t, "", "muster swarm init; timeout 60 sh -c 'until muster node ls | grep Unwell; do sleep 0.2; done' && echo ok", "ok\n$")
}

// The daemon runs as in an unprivileged LXC container, with 65,536 IDs and a low limit of open files.
func TestHostInUserNamespace(t *testing.T) {
	t.Parallel()
	f, s := startHost(t, `ulimit -n 4096
		cd $0; mkfifo created mapped
		echo 'ip link set lo up; ip addr add 192.0.2.1/24 dev eth9; ip link set eth9 up; "$@"' >boot
		unshare --user --net sh -c 'echo >created; read _ <mapped; exec unshare --pid --fork --mount-proc sh -e boot "$@"' sh "$@" &
		read _ <created
		for map in uid_map gid_map; do echo 0 0 65536 >/proc/$!/$map; done
		ip link add lxc up type veth peer eth9 netns $!
		ip addr add 192.0.2.2/24 dev lxc
		echo >mapped
		wait`)
	f.Load(pack.Busybox("busybox:latest"))
	for _, network := range []string{"none", "host", "bridge"} {
		s.Expect(t, "", "muster run --rm --oom-score-adj -900 --network "+network+" busybox sh -c 'ulimit -n'", "^4096\n$")
	}
	s.Expect(t, "FROM busybox\nRUN rm /etc/passwd && echo built >/index.html", "muster build -q -t app .", `^sha256:\w+\n$`)
	s.Expect(t, "", `muster swarm init --advertise-addr 192.0.2.1 &&
		timeout 60 muster service create -q --name web --update-monitor 0s -p 8080:80 app httpd -f && muster exec web true &&
		nsenter --net=`+f.Nodes[0].Path()+` curl -sS --noproxy '*' -m 5 --retry 5 --retry-all-errors 192.0.2.1:8080`, "built\n$")
}

// A build has the daemon's registry timeouts, not containerd's.
func TestBuildFromSilentRegistry(t *testing.T) {
	t.Parallel()
	hosts := t.TempDir()
	f, s := startHost(t, `exec "$@" --registry-stall-timeout 1s --registry-dir `+hosts)
	listener, err := f.Nodes[0].Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	localregistry.WriteHosts(t, hosts, "silent.test", "server = 'http://"+listener.Addr().String()+"'")
	s.Expect(t, "FROM silent.test/app", "timeout 60 muster build .", "no response within 1s.*exit 1\n")
}

// runc omits a rule if its libseccomp has no such system call, and logs that only with --debug.
func TestRuncResolvesSeccompProfile(t *testing.T) {
	t.Parallel()
	needs.Root(t, "containers")
	names := []string{"control"}
	for _, rule := range seccomp.DefaultProfile().Syscalls {
		names = append(names, rule.Names...)
	}
	dir := t.TempDir()
	config, err := json.Marshal(specs.Spec{
		Version: specs.Version, Root: &specs.Root{Path: "root"}, Process: &specs.Process{Cwd: "/", Args: []string{"/busybox", "true"}},
		Mounts: []specs.Mount{{Destination: "/proc", Type: "proc"}, {Destination: "/busybox", Source: "/bin/busybox", Options: []string{"bind", "ro"}}},
		Linux: &specs.Linux{
			Namespaces: []specs.LinuxNamespace{{Type: specs.MountNamespace}, {Type: specs.PIDNamespace}},
			Seccomp:    &specs.LinuxSeccomp{DefaultAction: specs.ActErrno, Syscalls: []specs.LinuxSyscall{{Names: names, Action: specs.ActAllow}}},
		},
	})
	if err := errors.Join(err, os.WriteFile(filepath.Join(dir, "config.json"), config, 0o600), os.Mkdir(filepath.Join(dir, "root"), 0o700)); err != nil {
		t.Fatal(err)
	}
	out := story.MustRunAtRepoRoot(t, `bin/runc --debug --root "$1/state" run --bundle "$1" seccomp-$$ 2>&1 | grep -o 'unknown seccomp syscall.*ignored'`, dir)
	if strings.Count(out, "unknown") != 1 {
		t.Errorf("want only the unknown call %q, got:\n%s", names[0], out)
	}
}
