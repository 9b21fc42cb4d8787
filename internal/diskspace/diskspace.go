// Package diskspace defines when a disk is nearly full, for the daemon, its builders and the managers.
package diskspace

import (
	"cmp"
	"io/fs"
	"strings"

	"golang.org/x/sys/unix"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Check is the name of the node check for a nearly full disk. The node's warning starts with this name. Unlike a field
// of its own, a warning can be stored in every state format.
const Check = "disk pressure"

// The default reserves are kubelet's percentages. They are capped, because a tenth of a large disk is ample space.
const (
	bytesPercent, maxBytes   = 10, 5 << 30
	inodesPercent, maxInodes = 5, 100_000
)

// Usage describes a file system. Size or Inodes is 0 if the file system reports no such limit.
type Usage struct {
	// Size is the sum of the used and the available bytes, from which df computes its percentage.
	Size, Available int64
	// Withheld is the number of free bytes that are not available, such as the blocks that are reserved for root.
	Withheld           int64
	Inodes, FreeInodes int64
}

// Measure returns the usage of the file system that contains path.
func Measure(path string) (Usage, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(path, &st); err != nil {
		return Usage{}, &fs.PathError{Op: "statfs", Path: path, Err: err}
	}
	return usageOf(&st), nil
}

func usageOf(st *unix.Statfs_t) Usage {
	bytes := func(blocks uint64) int64 { return int64(blocks * uint64(st.Frsize)) } // Bsize is only the preferred I/O size
	u := Usage{Size: bytes(st.Blocks - st.Bfree + st.Bavail), Available: bytes(st.Bavail), Withheld: bytes(st.Bfree - st.Bavail)}
	if inodes := int64(st.Files); inodes > 0 && st.Ffree <= st.Files { // CephFS has no limit, and reports -1 free inodes
		u.Inodes, u.FreeInodes = inodes, int64(st.Ffree)
	}
	return u
}

// Reserve returns the number of available bytes below which the disk is nearly full. If configured is 0, it returns
// the default.
func (u Usage) Reserve(configured int64) int64 {
	if u.Size == 0 {
		return 0
	}
	return cmp.Or(configured, min(u.Size/100*bytesPercent, maxBytes))
}

// InodeReserve returns the number of free inodes below which the disk is nearly full.
func (u Usage) InodeReserve() int64 { return min(u.Inodes/100*inodesPercent, maxInodes) }

// Pressure returns a node's report of a nearly full disk, or "" if it has none.
func Pressure(n *clusterpb.Node) string {
	for _, warning := range n.GetDescription().GetWarnings() {
		if report, ok := strings.CutPrefix(warning, Check+": "); ok {
			return report
		}
	}
	return ""
}
