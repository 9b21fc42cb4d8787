//go:build unix

package layout

import "golang.org/x/sys/unix"

// ownersDiffer reports whether two paths exist and belong to different users.
func ownersDiffer(a, b string) bool {
	var first, second unix.Stat_t
	return unix.Stat(a, &first) == nil && unix.Stat(b, &second) == nil && first.Uid != second.Uid
}
