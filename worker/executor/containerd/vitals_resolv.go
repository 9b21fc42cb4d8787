package containerd

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
)

// resolvWatch detects that the node's resolver has been removed from a running container's resolv.conf.
type resolvWatch struct {
	// path is the file on the host. It is empty if the user has mounted a file.
	path string
	// wasListed is false if the container has never used the resolver, for example because of its entrypoint.
	wasListed  bool
	isReplaced bool
}

// generatedResolvConf returns the source of a container's resolv.conf if the executor has written it, or else "".
func (x *Executor) generatedResolvConf(s *specs.Spec) (path string) {
	for _, m := range s.Mounts {
		if m.Destination == resolvFile {
			path = m.Source
		}
	}
	if !strings.HasPrefix(path, x.taskDir("")+"/") {
		return ""
	}
	return path
}

// check reports whether the file has been edited to omit the resolver. A server on the container's own loopback device
// is taken as intended, because it may forward to the resolver.
func (w *resolvWatch) check(resolver string) bool {
	const maxSize = 64 << 10
	content := string(readTail(w.path, maxSize))
	servers := parseResolvConf(content).GetServers()
	isListed := slices.Contains(servers, resolver)
	isLoopback := func(server string) bool {
		addr, _ := netip.ParseAddr(server)
		return addr.IsLoopback()
	}
	w.wasListed = w.wasListed || isListed
	w.isReplaced = w.wasListed && !isListed && !slices.ContainsFunc(servers, isLoopback) && w.isEdited(content)
	return w.isReplaced
}

// isEdited is false if the executor has written the content itself, or has removed the file.
func (w *resolvWatch) isEdited(content string) bool {
	return exists(w.path) && (content == "" || content != readFile(w.path+generatedSuffix))
}
