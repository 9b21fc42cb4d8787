// Package hostattr lists the extended attributes that belong to a host or its file system, and not to a volume's data.
// Archives, snapshots, standbys and restores neither copy nor remove them.
package hostattr

import (
	"path"
	"slices"
)

// Patterns returns the attributes' names, in the syntax of [path.Match] and of restic's --exclude-xattr.
func Patterns() []string {
	return []string{
		// SELinux labels each new file, and lets nobody remove the label.
		"security.selinux",
		// XFS lists each ACL a second time, so a change of this attribute changes the ACL. Other file systems store it
		// as plain data, which becomes stale.
		"trusted.SGI_ACL_*",
	}
}

// Is reports whether an attribute belongs to the host.
func Is(name string) bool {
	return slices.ContainsFunc(Patterns(), func(pattern string) bool {
		matched, _ := path.Match(pattern, name) // the patterns are valid
		return matched
	})
}
