package cluster

import (
	"errors"
	"io/fs"
	"sync/atomic"
	"testing/fstest"
)

// HostFS is the file system in which a node looks for the sources of bind mounts. Until Set is called, no path is
// missing, because the fake runtime can mount any path.
type HostFS struct{ files atomic.Pointer[fstest.MapFS] }

// Set replaces the node's files.
func (h *HostFS) Set(files fstest.MapFS) { h.files.Store(&files) }

// Open implements [fs.FS].
func (h *HostFS) Open(name string) (fs.File, error) {
	if files := h.files.Load(); files != nil {
		return files.Open(name)
	}
	return nil, errors.ErrUnsupported
}
