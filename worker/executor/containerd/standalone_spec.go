package containerd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/host/kernelfeature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/executor/confinement"
	"github.com/muster/muster/worker/runconfig"
)

// spec builds the OCI spec for one run of a container: the spec that a task would get, plus the settings that only
// standalone containers have.
func (s *Standalone) spec(ctx context.Context, c Container) (_ *specs.Spec, err error) {
	x, id := s.x, c.Task.GetId()
	if c.Task, err = runconfig.WithMachineHostname(c.Task); err != nil {
		return nil, err
	}
	resolved, mounts, err := s.mounts(ctx, c)
	if err != nil {
		return nil, err
	}
	user, err := s.user(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := s.writeFiles(c, true); err != nil {
		return nil, err
	}
	owner, access := id, "rw"
	if c.Network != nil {
		owner = c.Network.ID
	}
	if pod.Main(c.Task.GetSpec()).GetReadOnly() {
		access = "ro"
	}
	in := specInputs{
		task: c.Task, image: c.Image, user: user, netns: c.Netns,
		files: etcMounts(x.etcDir(owner), access), mounts: mounts, annotations: c.Runtime.GetAnnotations(),
	}
	return x.assemble(ctx, in, resolved, func(ociSpec *specs.Spec) error {
		applyRuntime(ociSpec, c)
		markDefaultTerm(ociSpec, c)
		applyMountOptions(ociSpec.Mounts, c.Runtime)
		if err := applyLimits(ociSpec.Linux.Resources, c); err != nil {
			return err
		}
		return joinPeers(ociSpec, c, x.taskDir(id))
	})
}

// user resolves a container's user. It uses the cached result for the image, unless the container has changed
// /etc/passwd or /etc/group.
func (s *Standalone) user(ctx context.Context, c Container) (specs.User, error) {
	key, main := rootKey(c.Task.GetId()), pod.Main(c.Task.GetSpec())
	layers, err := s.x.snapshots().Mounts(ctx, key)
	if err != nil {
		return specs.User{}, fmt.Errorf("find root file system: %w", err)
	}
	chainID := ""
	for _, option := range layers[0].Options {
		if upper, ok := strings.CutPrefix(option, "upperdir="); ok && !changesAccounts(upper) {
			chainID = c.Image.ChainID
		}
	}
	return s.x.user(ctx, chainID, key, runconfig.User(main, c.Image.Config.User), main.GetGroups())
}

// changesAccounts reports whether the upper directory of an overlay replaces /etc/passwd or /etc/group.
func changesAccounts(upper string) bool {
	if info, err := os.Lstat(filepath.Join(upper, "etc")); err == nil && !info.IsDir() {
		return true
	}
	return slices.ContainsFunc([]string{"passwd", "group"}, func(name string) bool {
		_, err := os.Lstat(filepath.Join(upper, "etc", name))
		return err == nil
	})
}

// applyRuntime applies the settings that only standalone containers have, except for resource limits and namespaces.
func applyRuntime(s *specs.Spec, c Container) {
	r, main := c.Runtime, pod.Main(c.Task.GetSpec())
	if s.Hostname != "" { // an empty hostname means that the container is in the host's UTS namespace
		s.Domainname = c.DomainName
	}
	if r != nil {
		s.Process.User.Umask = r.Umask
	}
	if len(r.GetMaskedPaths()) > 0 && !main.GetPrivileged() {
		s.Linux.MaskedPaths = r.GetMaskedPaths()
	}
	if len(r.GetReadonlyPaths()) > 0 && !main.GetPrivileged() {
		s.Linux.ReadonlyPaths = r.GetReadonlyPaths()
	}
	if main.GetTty() && r.GetConsoleRows() > 0 && r.GetConsoleColumns() > 0 {
		s.Process.ConsoleSize = &specs.Box{Height: uint(r.GetConsoleRows()), Width: uint(r.GetConsoleColumns())}
	}
}

// applyMountOptions appends the mount options that only standalone containers have. runc lets later options win.
func applyMountOptions(mounts []specs.Mount, r *standalonepb.Runtime) {
	for i, m := range mounts {
		if options := r.GetTmpfsOptions()[m.Destination]; m.Type == "tmpfs" && options != "" {
			mounts[i].Options = slices.Concat(m.Options, strings.Split(options, ","))
		}
		if m.Type == "cgroup" && r.GetWritableCgroups() {
			mounts[i].Options = slices.Concat(m.Options, []string{"rw"})
		}
	}
}

// applyLimits applies the resource limits that only standalone containers have.
func applyLimits(l *specs.LinuxResources, c Container) error {
	r := c.Runtime
	if n := r.GetCpuPeriod(); n > 0 {
		l.CPU.Period = new(uint64(n))
	}
	if n := r.GetCpuQuota(); n != 0 {
		l.CPU.Quota = &n
	}
	if n := r.GetCpuRealtimePeriod(); n > 0 {
		l.CPU.RealtimePeriod = new(uint64(n))
	}
	if n := r.GetCpuRealtimeRuntime(); n != 0 {
		l.CPU.RealtimeRuntime = &n
	}
	// As in Docker, apply the memory reservation even on cgroup v1, where it sets the soft limit.
	if n := c.Task.GetSpec().GetReservations().GetMemoryBytes(); n > 0 {
		l.Memory.Reservation = &n
	}
	return confinement.WeighDevices(l, r.GetBlkioDeviceWeights())
}

// requestedLimits returns a container's resource limits, including those that need a missing cgroup controller.
func requestedLimits(ctx context.Context, c Container, hostInfo confinement.Machine) (*specs.LinuxResources, error) {
	t := c.Task.GetSpec()
	ociSpec := &specs.Spec{Process: &specs.Process{}, Linux: &specs.Linux{Resources: &specs.LinuxResources{}}}
	only := &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Seccomp: spec.Unconfined}}, Limits: t.GetLimits(), Reservations: t.GetReservations()}
	if err := confinement.Apply(ctx, ociSpec, only, hostInfo); err != nil {
		return nil, err
	}
	return ociSpec.Linux.Resources, applyLimits(ociSpec.Linux.Resources, c)
}

// updatedLimits returns the resource limits for an update. runc keeps any limit that an update omits, so an unset PID
// limit or CPU quota is sent as -1 (unlimited).
func updatedLimits(ctx context.Context, c Container, hostInfo confinement.Machine) (*specs.LinuxResources, error) {
	l, err := requestedLimits(ctx, c, hostInfo)
	if err != nil {
		return nil, err
	}
	l.Devices, l.Pids = nil, cmp.Or(l.Pids, &specs.LinuxPids{Limit: new(int64(-1))})
	l.CPU.Quota = cmp.Or(l.CPU.Quota, new(int64(-1)))
	hostInfo.Missing.Drop(l)
	return l, nil
}

// CheckLimits calls Discard, and adds a warning for each limit that needs a missing cgroup controller. Such a limit
// stays in the spec, so that it applies once the host has the controller.
func (s *Standalone) CheckLimits(ctx context.Context, of *standalonepb.Spec) (warnings []string) {
	warnings = s.Discard(of.GetTask().GetLimits())
	c := Container{Task: &clusterpb.Task{Spec: of.GetTask()}, Runtime: of.GetRuntime()}
	if l, err := requestedLimits(ctx, c, s.x.host.Machine); err == nil { // the start reports an error
		for _, controller := range s.x.host.Missing.Drop(l) {
			warnings = append(warnings, controller.Warning())
		}
	}
	return warnings
}

// Discard clears the limits that the host does not support, and returns a warning for each. As in Docker, a standalone
// container runs without those limits. A task with such a limit is rejected instead.
func (s *Standalone) Discard(l *clusterpb.Resources) (warnings []string) {
	m := s.x.host.Machine
	if m.Unified && l.GetOomKillDisable() {
		l.OomKillDisable, warnings = false, append(warnings, "The OOM killer cannot be disabled with cgroup v2. OomKillDisable discarded.")
	}
	if m.Unified && l != nil && l.Swappiness != nil {
		l.Swappiness, warnings = nil, append(warnings, "Memory swappiness cannot be set with cgroup v2. Memory swappiness discarded.")
	}
	if !m.Swap && !m.Missing.Includes(kernelfeature.Memory) && l.GetSwapBytes() > 0 {
		l.SwapBytes, warnings = 0, append(warnings, "The kernel does not support swap limits. Memory limited without swap.")
	}
	return warnings
}

// checkCPUSets rejects the CPUs and memory nodes that the host does not have, with Docker's message.
func checkCPUSets(l *clusterpb.Resources, hostInfo confinement.Machine) error {
	for _, set := range []struct{ label, want, have string }{{"CPUs", l.GetCpusetCpus(), hostInfo.CPUs}, {"memory nodes", l.GetCpusetMems(), hostInfo.Mems}} {
		want, _ := spec.Numbers(set.want)
		have, _ := spec.Numbers(set.have)
		for n := range want {
			if len(have) > 0 && !have[n] {
				return errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf("Requested %s are not available - requested %s, available: %s", set.label, set.want, set.have))
			}
		}
	}
	return nil
}

// defaultTermAnnotation marks a container that has the variable TERM only because it has a terminal. As in Docker, an
// exec does not inherit that variable.
const defaultTermAnnotation = "io.muster.default-term"

func markDefaultTerm(ociSpec *specs.Spec, c Container) {
	main := pod.Main(c.Task.GetSpec())
	isTerm := func(entry string) bool { return strings.HasPrefix(entry, "TERM=") }
	if main.GetTty() && !slices.ContainsFunc(slices.Concat(c.Image.Config.Env, main.GetEnv()), isTerm) {
		ociSpec.Annotations = maps.Collect(maps.All(ociSpec.Annotations))
		ociSpec.Annotations[defaultTermAnnotation] = "true"
	}
}
