package containerd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/worker/executor/confinement"
	"github.com/muster/muster/worker/images"

	"github.com/muster/muster/internal/host/cgroup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/resource"
	"github.com/muster/muster/worker/runconfig"
)

// specInputs contains all inputs to a container's OCI spec.
type specInputs struct {
	task  *clusterpb.Task
	image *images.Image
	host  host
	user  specs.User
	// netns is the path of the network namespace; "" creates a new one.
	netns  string
	cgroup cgroup.Parent
	// files are bind-mounted over the image's files. mounts come from the service and the image.
	files, mounts []specs.Mount
	// init is the init binary for containers that request one.
	init        string
	annotations map[string]string
}

// spec builds the OCI spec. It has no side effects, and the only host state that it reads is the host's devices.
func (r specInputs) spec(ctx context.Context) (*specs.Spec, error) {
	c := pod.Main(r.task.GetSpec())
	// containerd's defaults need a namespace in the context to derive the cgroup, which is overridden
	// below.
	ctx = namespaces.WithNamespace(ctx, Namespace)
	s, err := oci.GenerateSpec(ctx, nil, &containers.Container{ID: r.task.GetId()},
		oci.WithoutRunMount,
		oci.WithHostname(runconfig.Hostname(r.task)),
		oci.WithLinuxNamespace(specs.LinuxNamespace{Type: specs.CgroupNamespace}),
		oci.WithLinuxNamespace(specs.LinuxNamespace{Type: specs.NetworkNamespace, Path: r.netns}),
		oci.WithMounts([]specs.Mount{{
			Destination: "/sys/fs/cgroup", Type: "cgroup", Source: "cgroup",
			Options: []string{"ro", "nosuid", "noexec", "nodev"},
		}}),
		oci.WithMounts(r.files))
	if err != nil {
		return nil, fmt.Errorf("build OCI spec: %w", err)
	}
	s.Root.Readonly = c.GetReadOnly()
	s.Linux.Sysctl = r.host.sysctls(r.task.GetSpec().GetSysctls())
	if network.Instead(r.task.GetSpec()) == network.Host {
		shareNetwork(s)
	}
	s.Mounts = mergeMounts(s.Mounts, r.mounts)
	s.Linux.RootfsPropagation = rootfsPropagationOf(r.mounts)
	if err := r.process(s); err != nil {
		return nil, err
	}
	if err := confinement.Apply(ctx, s, r.task.GetSpec(), r.host.Machine); err != nil {
		return nil, err
	}
	s.Annotations = maps.Clone(r.annotations)
	r.cgroup.Place(s, r.task.GetId(), stopOf(r.task, r.image))
	return s, nil
}

// process sets the command to run and its user.
func (r specInputs) process(s *specs.Spec) (err error) {
	c, p := pod.Main(r.task.GetSpec()), s.Process
	if p.Args, err = runconfig.Arguments(c, &r.image.Config); err != nil {
		return err
	}
	if c.GetInit() {
		if err := r.addInit(s); err != nil {
			return err
		}
	}
	if p.Cwd, err = runconfig.Workdir(c, r.image.Config.WorkingDir); err != nil {
		return err
	}
	p.Env = runconfig.Environment(c, r.image.Config.Env, s.Hostname, resource.Env(r.task.GetGeneric())...)
	if err := checkProcessStrings(p); err != nil {
		return err
	}
	p.User = r.user
	p.Terminal = c.GetTty()
	p.Rlimits = rlimits(c.GetUlimits(), r.host)
	// Always set oom_score_adj. Otherwise the process inherits the shim's value, which would protect the process from
	// the OOM killer.
	adj := max(int(c.GetOomScoreAdj()), r.host.oomFloor)
	p.OOMScoreAdj = &adj
	return nil
}

// sysctls merges the spec's sysctls over Docker's defaults, which let any user in the container
// bind low ports and send pings.
func (h host) sysctls(own map[string]string) map[string]string {
	all := map[string]string{"net.ipv4.ip_unprivileged_port_start": "0"}
	if !h.nested { // the kernel rejects a range with unmapped groups
		all["net.ipv4.ping_group_range"] = "0 2147483647"
	}
	maps.Copy(all, own)
	return all
}

// shareNetwork puts the container on the host network, without changing the host's network sysctls.
func shareNetwork(s *specs.Spec) {
	s.Linux.Namespaces = slices.DeleteFunc(s.Linux.Namespaces, func(n specs.LinuxNamespace) bool { return n.Type == specs.NetworkNamespace })
	maps.DeleteFunc(s.Linux.Sysctl, func(key, _ string) bool { return strings.HasPrefix(key, "net.") })
}
