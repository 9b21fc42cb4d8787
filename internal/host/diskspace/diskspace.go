// Package diskspace defines when a disk is nearly full, for the daemon, its builders and the managers.
package diskspace

import (
	"cmp"
	"errors"
	"strings"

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

// The free bytes and inodes of the run directory that the start of a container needs.
const (
	RunFloor      = 128 << 10
	RunInodeFloor = 32
)

// ErrRunDirFull is part of the error of a process that could not be started while the run directory was full.
var ErrRunDirFull = errors.New("the run directory is full")

// Usage describes a file system. Size or Inodes is 0 if the file system reports no such limit.
type Usage struct {
	// Size is the sum of the used and the available bytes, from which df computes its percentage.
	Size, Available int64
	// Withheld is the number of free bytes that are not available, such as the blocks that are reserved for root.
	Withheld           int64
	Inodes, FreeInodes int64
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
