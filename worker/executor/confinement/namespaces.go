package confinement

import (
	"slices"
	"strconv"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	onHost  = clusterpb.NamespaceMode_NAMESPACE_MODE_HOST
	without = clusterpb.NamespaceMode_NAMESPACE_MODE_NONE
)

// shm is the mount point for shared memory.
const shm = "/dev/shm"

// shareNamespaces removes a namespace from the spec if the container shares that namespace with the host. It also
// configures the container's shared memory.
func shareNamespaces(s *specs.Spec, t *clusterpb.TaskSpec) {
	for kind, mode := range map[specs.LinuxNamespaceType]clusterpb.NamespaceMode{
		specs.PIDNamespace: t.GetPid(), specs.IPCNamespace: t.GetIpc(), specs.UTSNamespace: t.GetUts(), specs.CgroupNamespace: t.GetCgroupns(),
	} {
		if mode == onHost {
			s.Linux.Namespaces = slices.DeleteFunc(s.Linux.Namespaces, func(n specs.LinuxNamespace) bool { return n.Type == kind })
		}
	}
	if t.GetUts() == onHost {
		s.Hostname = "" // setting a hostname would rename the host
	}
	// Keep any mount that the service itself specifies at this path.
	at := slices.IndexFunc(s.Mounts, func(m specs.Mount) bool { return m.Destination == shm && m.Source == "shm" })
	switch {
	case at < 0:
	case t.GetIpc() == onHost:
		s.Mounts[at] = specs.Mount{Destination: shm, Type: "bind", Source: shm, Options: []string{"rbind", "rprivate", "rw", "nosuid", "noexec", "nodev"}}
	case t.GetIpc() == without:
		s.Mounts = slices.Delete(s.Mounts, at, at+1)
	case t.GetShmBytes() != 0:
		options := slices.DeleteFunc(slices.Clone(s.Mounts[at].Options), func(o string) bool { return strings.HasPrefix(o, "size=") })
		s.Mounts[at].Options = append(options, "size="+strconv.FormatInt(t.GetShmBytes(), 10))
	}
}
