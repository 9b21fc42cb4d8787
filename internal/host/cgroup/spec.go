package cgroup

import (
	"fmt"
	"maps"
	"math"
	"path"
	"strings"
	"syscall"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
)

// propertyPrefix marks the annotations that runc sets as properties of the scope. Their values are GVariant text.
const propertyPrefix = "org.systemd.property."

// Stop specifies how systemd stops a container that is still running at shutdown.
type Stop struct {
	Signal syscall.Signal
	// Grace is the time until SIGKILL. If it is negative, systemd's default applies.
	Grace time.Duration
}

// Place sets the cgroup in the OCI spec of a container. The spec must already have its limits and annotations.
func (p Parent) Place(s *specs.Spec, id string, stop Stop) {
	if !p.IsSlice() {
		s.Linux.CgroupsPath = p.Path(id)
		return
	}
	s.Linux.CgroupsPath = p.slice(id) + ":" + scopePrefix + ":" + escape(id)
	p.KeepLimits(s.Linux.Resources)

	properties := map[string]string{
		// Units stop in reverse start order. The daemon therefore evacuates the node before the containers
		// stop, and the network goes down after them.
		"Before":      "['muster.service']",
		"After":       "['network.target', 'remote-fs.target']",
		"KillSignal":  fmt.Sprintf("int32 %d", stop.Signal),
		"CollectMode": "'inactive-or-failed'",
		// TasksMax is unlimited, so that systemd's DefaultTasksMax does not apply. runc overrides the value
		// if there is a pids limit.
		"TasksMax": fmt.Sprintf("uint64 %d", uint64(math.MaxUint64)),
	}
	if stop.Grace >= 0 { // use at least 1 µs, because systemd can treat 0 as no timeout
		properties["TimeoutStopUSec"] = fmt.Sprintf("uint64 %d", max(stop.Grace.Microseconds(), 1))
	}
	// Drop any properties that the container's owner set as annotations. A property such as OnFailure would let the
	// owner start any unit of the host.
	maps.DeleteFunc(s.Annotations, func(key, _ string) bool { return strings.HasPrefix(key, propertyPrefix) })
	if s.Annotations == nil {
		s.Annotations = make(map[string]string)
	}
	for name, value := range properties {
		s.Annotations[propertyPrefix+name] = value
	}
}

// KeepLimits makes runc pass a swap limit of zero to systemd. Otherwise runc only writes the limit to the
// cgroup, and the next daemon-reload removes the limit.
func (p Parent) KeepLimits(r *specs.LinuxResources) {
	if m := r.Memory; p.IsSlice() && m != nil && m.Limit != nil && m.Swap != nil && *m.Swap == *m.Limit {
		r.Unified = map[string]string{"memory.swap.max": "0"}
	}
}

// IsScope reports whether an OCI spec needs runc's systemd driver.
func IsScope(s *specs.Spec) bool {
	return s.Linux != nil && s.Linux.CgroupsPath != "" && !path.IsAbs(s.Linux.CgroupsPath)
}
