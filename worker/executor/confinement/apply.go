package confinement

import (
	"context"

	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// Apply confines the main container of a task according to its spec, using Docker's defaults for
// unset fields. s must already contain the process, its user and containerd's default mounts. Apply
// looks up devices on the host and modifies only s.
func Apply(ctx context.Context, s *specs.Spec, t *clusterpb.TaskSpec, m Machine) error {
	c := pod.Main(t)
	add := c.GetCapAdd()
	if c.GetPrivileged() {
		add = []string{spec.AllCapabilities}
	}
	caps, err := mergeCaps(m.Caps, add, c.GetCapDrop())
	if err != nil {
		return err
	}
	s.Process.Capabilities = capabilities(caps, s.Process.User.UID)
	// NoNewPrivileges is off unless the spec sets it, because Docker allows setuid binaries by default.
	s.Process.NoNewPrivileges = c.GetNoNewPrivileges()
	if c.GetOpenPaths() || c.GetPrivileged() {
		s.Linux.MaskedPaths, s.Linux.ReadonlyPaths = nil, nil
	}
	shareNamespaces(s, t)
	if err := devices(ctx, s, c); err != nil {
		return err
	}
	if err := setLimits(s, t.GetLimits(), m); err != nil {
		return err
	}
	protectMemory(s.Linux.Resources.Memory, t.GetReservations().GetMemoryBytes(), m)
	if err := setAppArmor(s, c, m); err != nil {
		return err
	}
	// The seccomp profile depends on the capabilities, so it comes last.
	s.Linux.Seccomp, err = seccompProfile(s, c, m)
	return err
}

// applyOpts applies containerd spec options that need neither a client nor a container.
func applyOpts(ctx context.Context, s *specs.Spec, opts ...oci.SpecOpts) error {
	for _, o := range opts {
		if err := o(ctx, nil, nil, s); err != nil {
			return err
		}
	}
	return nil
}

// setAppArmor sets the AppArmor profile of the process. A process without a profile is unconfined, with one exception:
// the host may have a profile for the path of a binary. If the process executes the same path in its image, the kernel
// attaches that profile.
func setAppArmor(s *specs.Spec, c *clusterpb.ContainerSpec, m Machine) error {
	switch name := c.GetApparmor(); {
	case name == spec.Unconfined || name == "" && c.GetPrivileged():
	case name == "" || name == spec.DefaultAppArmor:
		s.Process.ApparmorProfile = m.DefaultAppArmor
	case !m.AppArmor:
		return errtext.Invalidf("the container requests the AppArmor profile %s, and this node's kernel has no AppArmor", name)
	default:
		s.Process.ApparmorProfile = name
	}
	return nil
}
