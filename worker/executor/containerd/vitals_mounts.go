package containerd

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/host/stall"
)

// mountProbe watches the file system of one mount of a container.
type mountProbe struct {
	// path is the source of a bind mount, or the target of a tmpfs.
	path    string
	isTmpfs bool
	// target is the path of a bind mount in the container.
	target     string
	isReadOnly bool
	// mayRemount is set if the container can change its own mounts.
	mayRemount bool
	// stateDir has its own checks, so the failures of its file system are ignored.
	stateDir string

	failure     string
	pending     chan string // the result of a probe that has not returned
	since       time.Time   // the start of that probe
	wasWritable bool        // only the probe uses it
}

// procDir is the /proc directory of a process of a container. Its probes share one read of the mount table.
type procDir struct {
	path   string
	mounts func() string
}

func newProcDir(path string) procDir {
	return procDir{path: path, mounts: sync.OnceValue(func() string { return readFile(path + "/mountinfo") })}
}

// watchedMounts returns the probes of a container's bind mounts and writable tmpfs mounts. The result is not nil.
func (x *Executor) watchedMounts(s *specs.Spec) []*mountProbe {
	mayRemount := s.Process != nil && s.Process.Capabilities != nil && slices.Contains(s.Process.Capabilities.Bounding, "CAP_SYS_ADMIN")
	mounts := []*mountProbe{}
	for _, m := range s.Mounts {
		isReadOnly := slices.Contains(m.Options, "ro")
		switch {
		case m.Type == "tmpfs" && m.Destination != "/dev" && !isReadOnly:
			mounts = append(mounts, &mountProbe{path: m.Destination, isTmpfs: true})
		case m.Type == "bind" && !strings.HasPrefix(m.Source, x.cfg.RunDir+"/"):
			mounts = append(mounts, &mountProbe{path: m.Source, target: m.Destination, isReadOnly: isReadOnly, mayRemount: mayRemount, stateDir: x.cfg.StateDir})
		}
	}
	return mounts
}

func (m *mountProbe) isSuspect() bool { return m.failure != "" || m.pending != nil }

// check updates the failure. It does not wait for a file system that hangs.
func (m *mountProbe) check(proc procDir) {
	if m.pending == nil {
		done := make(chan string, 1)
		m.pending = done
		m.since = time.Now()
		go func() { done <- m.probe(proc) }()
	}
	// Only a new probe gets time, because many containers may share a file system that hangs.
	timeout := max(100*time.Millisecond-time.Since(m.since), time.Millisecond)
	select {
	case m.failure = <-m.pending:
		m.pending = nil
	case <-time.After(timeout):
		if time.Since(m.since) >= stall.Timeout {
			m.failure = "does not respond"
		}
	}
}

func (m *mountProbe) probe(proc procDir) (failure string) {
	if m.isTmpfs {
		return m.probeTmpfs(proc.path)
	}
	root, isMountedReadOnly := m.mountInfo(proc)
	switch {
	case m.isDeleted(proc.path, root):
		return "was deleted after the container started"
	case m.isReadOnly:
		return ""
	}
	failure = m.probeBind()
	if failure == "" && m.wasWritable && !m.mayRemount && isMountedReadOnly {
		return "has become read-only in the container"
	}
	return failure
}

// mountInfo returns the root of the topmost mount at the target, and its read-only flag, which the host's mount of the
// source does not share.
func (m *mountProbe) mountInfo(proc procDir) (root string, isReadOnly bool) {
	target := strings.ReplaceAll(filepath.Clean(m.target), " ", `\040`)
	for line := range strings.Lines(proc.mounts()) {
		if fields := strings.Fields(line); len(fields) > 5 && fields[4] == target {
			root, isReadOnly = fields[3], slices.Contains(strings.Split(fields[5], ","), "ro")
		}
	}
	return root, isReadOnly
}

// isDeleted reports whether the mount still refers to a deleted source. A directory counts even if it was created
// again, because the container keeps the old, empty directory. A file keeps its content, so it does not count if it was
// replaced, or if the daemon manages it.
func (m *mountProbe) isDeleted(proc, root string) bool {
	if !strings.HasSuffix(root, "//deleted") {
		return false
	}
	if mounted, err := os.Stat(filepath.Join(proc, "root", m.target)); err == nil && mounted.IsDir() {
		return true
	}
	_, err := os.Stat(m.path)
	return errors.Is(err, os.ErrNotExist) && !strings.HasPrefix(m.path, m.stateDir+"/")
}

func (m *mountProbe) probeTmpfs(proc string) (failure string) {
	var fs unix.Statfs_t
	if unix.Statfs(proc+"/root/"+m.path, &fs) != nil || fs.Type != unix.TMPFS_MAGIC {
		return ""
	}
	return describeExhaustion(&fs)
}

func (m *mountProbe) probeBind() (failure string) {
	var fs unix.Statfs_t
	switch err := unix.Statfs(m.path, &fs); {
	case errors.Is(err, unix.EACCES), errors.Is(err, unix.EINTR): // the container may still have access
	case err != nil:
		failure = "is not accessible: " + err.Error()
	case fs.Flags&unix.ST_RDONLY == 0:
		m.wasWritable = m.wasWritable || fs.Blocks > 0
		failure = describeExhaustion(&fs)
	case m.wasWritable:
		failure = "has become read-only"
	}
	if failure != "" && diskspace.OnSameDevice(m.path, m.stateDir) {
		return ""
	}
	return failure
}

// describeExhaustion returns "" if a file system has free blocks and inodes, or does not count them.
func describeExhaustion(fs *unix.Statfs_t) string {
	switch {
	case fs.Blocks > 0 && fs.Bavail == 0:
		return "is full"
	case fs.Files > 0 && fs.Ffree == 0 && fs.Type != unix.FUSE_SUPER_MAGIC: // some FUSE servers report only the used inodes
		return "has no free inodes"
	}
	return ""
}
