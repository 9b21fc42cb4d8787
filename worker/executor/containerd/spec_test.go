package containerd

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
	"github.com/opencontainers/runtime-spec/specs-go"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/worker/executor/confinement"
	"github.com/muster/muster/worker/images"
)

// TestInvalidProcessStringErrorIsStable checks that with several invalid strings the error always names
// the same one.
func TestInvalidProcessStringErrorIsStable(t *testing.T) {
	const bad = "a\x00b"
	for range 50 {
		err := checkProcessStrings(&specs.Process{Args: []string{"sh", bad}, Env: []string{bad}, Cwd: bad})
		if err == nil || !strings.HasPrefix(err.Error(), "argument 2 of the process") {
			t.Fatalf("error = %v, want it to name argument 2", err)
		}
	}
}

func TestResolvConf(t *testing.T) {
	tests := map[string]struct {
		dns  *clusterpb.DNSConfig
		want string
	}{
		"defaults": {nil, "nameserver 127.0.0.11\noptions ndots:0\n"},
		"all fields set": {
			&clusterpb.DNSConfig{Servers: []string{"10.0.0.53"}, Search: []string{"example.org", "example.com"}, Options: []string{"edns0"}},
			"nameserver 127.0.0.11\nsearch example.org example.com\noptions ndots:0 edns0\n",
		},
		"custom ndots": {&clusterpb.DNSConfig{Options: []string{"edns0", "ndots:2"}}, "nameserver 127.0.0.11\noptions edns0 ndots:2\n"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := resolvConf([]string{"127.0.0.11"}, tt.dns, ""); got != tt.want {
				t.Errorf("resolv.conf is %q, want %q", got, tt.want)
			}
		})
	}
}

func TestResolvConfInheritsFromTheNode(t *testing.T) {
	const node = "domain old.example\r\nnameserver 127.0.0.53\nsearch corp.example lan # by DHCP\noptions ndots:5 edns0\n;options rotate\noptions timeout:1"
	for want, dns := range map[string]*clusterpb.DNSConfig{
		"search corp.example lan\noptions ndots:0 edns0 timeout:1\n": nil,
		"search own.example\noptions ndots:0 edns0 timeout:1\n":      {Search: []string{"own.example"}},
		"options ndots:0 edns0 timeout:1\n":                          {Search: []string{"."}},
		"search corp.example lan\noptions ndots:1\n":                 {Options: []string{"ndots:1"}},
	} {
		if got := taskResolvConf(&clusterpb.Task{Spec: &clusterpb.TaskSpec{Dns: dns}}, "127.0.0.11", node); got != "nameserver 127.0.0.11\n"+want {
			t.Errorf("%v: %q, want %q", dns, got, want)
		}
	}
}

func TestSpecLimits(t *testing.T) {
	one := &clusterpb.Task{Id: "t", Spec: &clusterpb.TaskSpec{
		Containers: []*clusterpb.ContainerSpec{{Command: []string{"x"}}},
		Limits:     &clusterpb.Resources{NanoCpus: 1_500_000_000, MemoryBytes: 1 << 30, Pids: 9},
	}}
	s, err := specInputs{task: one, image: &images.Image{}, host: host{Machine: confinement.Machine{Swap: true, Seccomp: true}}, netns: "/run/netns/x", cgroup: "/m"}.spec(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	r := s.Linux.Resources
	if *r.CPU.Quota != 150_000 || *r.CPU.Period != 100_000 || *r.Memory.Limit != 1<<30 || *r.Memory.Swap != 1<<30 || *r.Pids.Limit != 9 {
		t.Errorf("limits are %+v %+v %+v", r.CPU, r.Memory, r.Pids)
	}
	if s.Linux.CgroupsPath != "/m/t" || s.Linux.Seccomp == nil || s.Process.NoNewPrivileges {
		t.Errorf("cgroup %q, seccomp %v, no new privileges %v", s.Linux.CgroupsPath, s.Linux.Seccomp != nil, s.Process.NoNewPrivileges)
	}
	if slices.Contains(s.Linux.Seccomp.Architectures, specs.ArchX32) {
		t.Errorf("the seccomp filter includes x32, which costs a third of the start time: %v", s.Linux.Seccomp.Architectures)
	}
	var kinds []string
	for _, ns := range s.Linux.Namespaces {
		kinds = append(kinds, string(ns.Type))
		if ns.Type == specs.NetworkNamespace && ns.Path != "/run/netns/x" {
			t.Errorf("network namespace is %q", ns.Path)
		}
	}
	if diff := cmp.Diff([]string{"pid", "ipc", "uts", "mount", "network", "cgroup"}, kinds); diff != "" {
		t.Errorf("namespaces: -want +got\n%s", diff)
	}
}

func TestOOMKills(t *testing.T) {
	tests := map[string]struct {
		content string
		want    uint64
	}{
		"cgroup v2": {"low 0\nhigh 0\nmax 12\noom 3\noom_kill 2\noom_group_kill 0\n", 2},
		"cgroup v1": {"oom_kill_disable 0\nunder_oom 0\noom_kill 1\n", 1},
		"none":      {"oom_kill 0\n", 0},
		"no file":   {"", 0},
	}
	for name, tt := range tests {
		if got := oomKills(tt.content); got != tt.want {
			t.Errorf("%s: %d, want %d", name, got, tt.want)
		}
	}
}

func TestShortenError(t *testing.T) {
	long := errors.New(`failed to create shim task: OCI runtime create failed: runc create failed: unable to start container process: error during container init: exec: "x": not found: unknown`)
	if got := shortenError(long); got.Error() != `exec: "x": not found` || !errors.Is(got, long) {
		t.Errorf("reason = %q", got)
	}
}

func TestDeniedSysctlNamesTheRemedy(t *testing.T) {
	for text, want := range map[string]bool{
		"open sysctl net.ipv4.ip_unprivileged_port_start file: reopen fd 8: permission denied": true,
		"open sysctl net.ipv4.typo file: no such file or directory":                            false,
	} {
		got := shortenError(errors.New("runc create failed: error during container init: " + text + ": unknown")).Error()
		if !strings.HasPrefix(got, text) || strings.Contains(got, "lxc-pve") != want {
			t.Errorf("got %q, want the remedy: %t", got, want)
		}
	}
}

// TestMountOptions checks the options passed to the runtime for each kind of mount.
func TestMountOptions(t *testing.T) {
	bind := func(source string, change ...func(*clusterpb.BindMount)) *clusterpb.Mount {
		b := &clusterpb.BindMount{Source: source}
		for _, f := range change {
			f(b)
		}
		return &clusterpb.Mount{Target: "/a/", ReadOnly: true, Source: &clusterpb.Mount_Bind{Bind: b}}
	}
	recursion := func(r clusterpb.BindMount_Recursion) func(*clusterpb.BindMount) {
		return func(b *clusterpb.BindMount) { b.Recursion = r }
	}
	modern := host{recursive: true}
	for name, tt := range map[string]struct {
		mount *clusterpb.Mount
		host  host
		want  string
		root  string
	}{
		"a volume":                               {&clusterpb.Mount{Target: "/a", Source: &clusterpb.Mount_Volume{}}, modern, "rbind rprivate", "rprivate"},
		"an image":                               {&clusterpb.Mount{Target: "/a", Source: &clusterpb.Mount_Image{Image: &clusterpb.ImageMount{}}}, modern, "rbind rprivate ro rro", "rprivate"},
		"read-only":                              {bind("/srv"), modern, "rbind rprivate ro rro", "rprivate"},
		"no recursive read-only support":         {bind("/srv"), host{}, "rbind rprivate ro", "rprivate"},
		"writable submounts":                     {bind("/srv", recursion(clusterpb.BindMount_RECURSION_WRITABLE)), modern, "rbind rprivate ro", "rprivate"},
		"non-recursive":                          {bind("/srv", recursion(clusterpb.BindMount_RECURSION_DISABLED)), modern, "bind rprivate ro", "rprivate"},
		"recursive read-only on an old kernel":   {bind("/srv", recursion(clusterpb.BindMount_RECURSION_READONLY)), host{}, "", "rprivate"},
		"source contains task root file systems": {bind("/"), modern, "rbind rslave ro rro", "rslave"},
		"shared":                                 {bind("/srv", func(b *clusterpb.BindMount) { b.Propagation = clusterpb.BindMount_PROPAGATION_RSHARED }), modern, "rbind rshared ro rro", "shared"},
	} {
		got, err := mountsOf([]resolvedMount{{Mount: tt.mount, at: tt.mount.GetBind().GetSource()}}, tt.host, "/var/lib/muster")
		if tt.want == "" {
			if !errdefs.IsInvalidArgument(err) {
				t.Errorf("%s: %v, %v", name, got, err)
			}
			continue
		}
		if err != nil || strings.Join(got[0].Options, " ") != tt.want || got[0].Destination != "/a" || rootfsPropagationOf(got) != tt.root {
			t.Errorf("%s: %v, root %s, %v", name, got, rootfsPropagationOf(got), err)
		}
	}
}

// TestMergeMounts checks that a mount is ordered after its parents and replaces existing mounts at its
// target.
func TestMergeMounts(t *testing.T) {
	list := func(paths string) (mounts []specs.Mount) {
		for p := range strings.FieldsSeq(paths) {
			mounts = append(mounts, specs.Mount{Destination: p})
		}
		return mounts
	}
	for _, tt := range [][3]string{
		{"/proc /dev /dev/shm /etc/hosts", "/data /etc", "/proc /dev /data /etc /dev/shm /etc/hosts"},
		{"/proc /dev /dev/shm /dev/pts /sys", "/dev /dev/x", "/proc /sys /dev /dev/x"},
		{"/run/secrets/key /etc/hosts", "/run /etc/hosts", "/run /etc/hosts /run/secrets/key"},
	} {
		var got []string
		for _, m := range mergeMounts(list(tt[0]), list(tt[1])) {
			got = append(got, m.Destination)
		}
		if strings.Join(got, " ") != tt[2] {
			t.Errorf("%s among %s: %s, want %s", tt[1], tt[0], got, tt[2])
		}
	}
}

func TestLabelsOfContainers(t *testing.T) {
	img := new(images.Image)
	img.Config.Labels = map[string]string{"a": "image", "b": "image"}
	requested := map[string]string{"b": "spec", serviceLabel: "forged", "containerd.io/gc.root": "x"}
	got := new(Executor).labels(&clusterpb.Task{
		ServiceName: "web", Spec: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Labels: requested}}},
	}, img)
	for key, want := range map[string]string{"a": "image", "b": "spec", serviceLabel: "web", "containerd.io/gc.root": ""} {
		if got[key] != want {
			t.Errorf("label %s is %q, want %q", key, got[key], want)
		}
	}
}
