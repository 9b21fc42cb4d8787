// Package cgroup decides where the cgroups of containers are, and manages the parts of the hierarchy that runc does not
// manage. worker/executor/containerd/DESIGN.md explains the layout.
package cgroup

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/containerd/cgroups/v3"
	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/lazyregexp"
)

// Parent is the parent of the containers' cgroups. It is either an absolute path, which selects runc's cgroupfs
// driver, or the name of a slice, which selects runc's systemd driver.
type Parent string

// The default parents. Earlier releases used DefaultPath on every host.
const (
	DefaultPath  Parent = "/muster"
	DefaultSlice Parent = "muster.slice"
)

// Builds is the cgroup that BuildKit creates for RUN steps when the parent is a path rather than a slice.
const Builds = "buildkit"

const scopePrefix = "muster"

var sliceName = lazyregexp.New(`^[a-zA-Z0-9][\w.]*(-[\w.]+)*\.slice$`)

// Default returns the default parent on this host.
func Default() Parent {
	if systemdOwnsCgroups() {
		return DefaultSlice
	}
	return DefaultPath
}

// systemdOwnsCgroups reports whether the host has cgroup v2 and was booted with systemd; see sd_booted(3).
func systemdOwnsCgroups() bool {
	return cgroups.Mode() == cgroups.Unified && exists("/run/systemd/system")
}

// Validate returns an error if this host cannot use p.
func (p Parent) Validate() error {
	switch {
	case path.IsAbs(string(p)):
		return nil
	case !p.IsSlice():
		return fmt.Errorf("use an absolute cgroup path such as %s, or a slice such as %s: %w", DefaultPath, DefaultSlice, errdefs.ErrInvalidArgument)
	case !systemdOwnsCgroups():
		return fmt.Errorf("a slice needs systemd and cgroup v2: use an absolute cgroup path such as %s: %w", DefaultPath, errdefs.ErrInvalidArgument)
	}
	return nil
}

// IsSlice reports whether p is a systemd slice.
func (p Parent) IsSlice() bool { return sliceName.MatchString(string(p)) }

// Dir returns the path of p in the hierarchy. The slice a-b.slice is a child of a.slice.
func (p Parent) Dir() string {
	if !p.IsSlice() {
		return string(p)
	}
	var ancestors strings.Builder
	for i, c := range p {
		if c == '-' {
			ancestors.WriteString(string(p[:i]) + ".slice/")
		}
	}
	return "/" + ancestors.String() + string(p)
}

// Path returns the path of the cgroup that has a container's processes and limits.
func (p Parent) Path(id string) string {
	if !p.IsSlice() {
		return p.Outer(id)
	}
	return path.Join(p.Outer(id), scope(id))
}

// Outer returns the path of the cgroup that counts a container's events. This cgroup remains after the
// container's last process has exited. systemd removes an empty scope immediately, so each scope is wrapped in
// a slice of its own, and that slice is the outer cgroup.
func (p Parent) Outer(id string) string {
	if !p.IsSlice() {
		return path.Join(p.Dir(), id)
	}
	return path.Join(p.Dir(), p.slice(id))
}

// Locate returns the parent of an existing container. The result is p, unless an earlier release started the container.
// root is the mount point of the hierarchy.
func (p Parent) Locate(root, id string) Parent {
	if p == DefaultSlice && exists(filepath.Join(root, DefaultPath.Path(id))) {
		return DefaultPath
	}
	return p
}

// IDs lists the containers that have a cgroup in the hierarchy at root, including those that [Parent.Locate] finds.
func (p Parent) IDs(root string) (ids []string) {
	dir := filepath.Join(root, p.Dir())
	for _, name := range children(dir) {
		if !p.IsSlice() {
			if name != Builds {
				ids = append(ids, name)
			}
			continue
		}
		for _, unit := range children(filepath.Join(dir, name)) {
			if id := unescape(strings.TrimSuffix(strings.TrimPrefix(unit, scopePrefix+"-"), ".scope")); unit == scope(id) {
				ids = append(ids, id)
			}
		}
	}
	if p == DefaultSlice {
		ids = append(ids, DefaultPath.IDs(root)...)
	}
	return ids
}

// ContainerOf returns the ID of the container that a cgroup belongs to, or "".
func (p Parent) ContainerOf(cgroup string) string {
	rest, below := strings.CutPrefix(cgroup, p.Dir()+"/")
	id, _, _ := strings.Cut(rest, "/")
	if p.IsSlice() {
		id = unescape(strings.TrimSuffix(id[strings.LastIndexByte(id, '-')+1:], ".slice"))
	}
	if !below || id == Builds || !strings.HasPrefix(cgroup, p.Outer(id)) {
		return ""
	}
	return id
}

func (p Parent) slice(id string) string {
	return strings.TrimSuffix(string(p), ".slice") + "-" + escape(id) + ".slice"
}

func scope(id string) string { return scopePrefix + "-" + escape(id) + ".scope" }

// escape converts a container's ID to part of a unit name. Dashes are replaced because they would nest slices. Dots are
// replaced because, for a sidecar named "slice", runc would create a slice instead of a scope. The conversion is
// reversible: an ID contains no underscores, and a dot in an ID is never next to another dot or a dash.
func escape(id string) string { return strings.NewReplacer("-", "__", ".", "_").Replace(id) }

func unescape(name string) string { return strings.NewReplacer("__", "-", "_", ".").Replace(name) }

// children returns the names of a cgroup's children. A cgroup that does not exist has none.
func children(dir string) (names []string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}
