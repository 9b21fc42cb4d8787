// Package crun lets an installed crun run containers in place of the bundled runc. It tests the installation, and
// adapts OCI specs and error messages. worker/executor/containerd/DESIGN.md explains the design.
package crun

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/host/cgroup"
)

const (
	// adaptedAnnotation marks an OCI spec that crun may run.
	adaptedAnnotation = "io.muster.crun"
	// subgroupAnnotation names the child of a systemd scope that gets the processes and limits. If its value is empty,
	// crun uses the scope itself, as runc does.
	subgroupAnnotation = "run.oci.systemd.subgroup"
)

// Runtime is a crun that has passed [SelfTest]. The zero value leaves every container to runc.
type Runtime struct {
	// path is the path of the wrapper.
	path string
	// mountSetattr is false if the kernel lacks mount_setattr(2), or crun was built with older kernel headers.
	mountSetattr bool
}

// Find returns the absolute path of a crun, which is given as a path or as a name in PATH.
func Find(ctx context.Context, name string) (string, error) {
	path, err := exec.LookPath(name)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	version, err := exec.CommandContext(ctx, path, "--version").Output()
	if err != nil {
		return "", fmt.Errorf("%s --version: %w", path, err)
	}
	if !strings.HasPrefix(string(version), "crun version ") {
		return "", fmt.Errorf("%s is not crun: %w", path, errdefs.ErrInvalidArgument)
	}
	return filepath.Abs(path)
}

// Enabled reports whether the node uses crun.
func (r Runtime) Enabled() bool { return r.path != "" }

// Adapt rewrites a complete OCI spec for crun, unless the container needs runc. runc can still run the result. custom
// is true if the container's owner supplied the seccomp profile or any annotations.
func (r Runtime) Adapt(s *specs.Spec, custom bool) {
	delete(s.Annotations, adaptedAnnotation)
	if !r.Enabled() || custom || len(s.Linux.UIDMappings) > 0 {
		return
	}
	mounts, ok := r.adaptMounts(s.Mounts)
	if !ok {
		return
	}
	s.Mounts = mounts
	if s.Annotations == nil {
		s.Annotations = make(map[string]string)
	}
	s.Annotations[adaptedAnnotation] = "true"
	s.Annotations[subgroupAnnotation] = ""
	AdaptLimits(s, s.Linux.Resources)
	if s.Linux.Seccomp != nil {
		denyExplicitly(s.Linux.Seccomp)
	}
}

// AdaptLimits rewrites the initial or updated limits of the container with the spec s. crun would pass the sum of memory
// and swap to systemd as the swap limit, which the next daemon-reload would apply.
func AdaptLimits(s *specs.Spec, limits *specs.LinuxResources) {
	if !IsAdapted(s) || !cgroup.IsScope(s) {
		return
	}
	if m := limits.Memory; m != nil && m.Limit != nil && m.Swap != nil && *m.Swap > 0 {
		limits.Unified = map[string]string{"memory.swap.max": strconv.FormatInt(*m.Swap-*m.Limit, 10)}
		m.Swap = nil
	}
}

// IsAdapted reports whether [Runtime.Adapt] has rewritten an OCI spec.
func IsAdapted(s *specs.Spec) bool { return s.Annotations[adaptedAnnotation] != "" }

// Binary returns the path of crun's wrapper if crun should run the container, and "" for runc.
func (r Runtime) Binary(s *specs.Spec) string {
	if !IsAdapted(s) {
		return ""
	}
	return r.path
}
