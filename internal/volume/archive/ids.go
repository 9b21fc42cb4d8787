//go:build linux

package archive

import (
	"cmp"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/host/thread"
)

// IDRange is the UID and GID mapping of a user namespace: the IDs 0 to Size-1 map to the host IDs that
// start at First. The zero value is the host's own namespace.
type IDRange struct{ First, Size int }

// nobody is the ID that the kernel shows for an unmapped ID.
const nobody = 65534

// Inner maps a host ID to the ID inside the namespace.
func (r IDRange) Inner(id int) int {
	if r.Size > 0 && (id < r.First || id >= r.First+r.Size) {
		return nobody
	}
	return id - r.First
}

// outer is the inverse of Inner.
func (r IDRange) outer(id int) (int, error) {
	if r.Size > 0 && (id < 0 || id >= r.Size) {
		return 0, fmt.Errorf("its owner %d is not in the user namespace, which has the ids 0 to %d", id, r.Size-1)
	}
	return r.First + id, nil
}

// asRoot calls f with the file system IDs of the namespace's root user, who then owns the files that f creates. On an
// idmapped mount, file creation fails for an unmapped ID, such as the host's root.
func (r IDRange) asRoot(f func() error) error {
	if r.Size == 0 {
		return f()
	}
	return thread.Disposable(func() error {
		header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
		// Save the capabilities and restore them afterward, because setfsuid drops the file-related ones.
		var caps [2]unix.CapUserData
		err := cmp.Or(unix.Capget(&header, &caps[0]), unix.Setfsgid(r.First), unix.Setfsuid(r.First), unix.Capset(&header, &caps[0]))
		if err != nil {
			return fmt.Errorf("become root of the user namespace: %w", err)
		}
		return f()
	})
}
