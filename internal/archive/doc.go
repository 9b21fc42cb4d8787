// Package archive writes a directory as a tar archive and makes one from an archive,
// with numeric owners, modes, modification times, extended attributes, hard and symbolic
// links, FIFOs and devices. Sockets and SELinux labels, which belong to a process or a
// machine, are left out.
//
// It runs as root and trusts neither side: a container may change the directory while
// it is read, and an archive may come from anyone.
//
// The tar packages of containerd and Docker are made for image layers: of the extended
// attributes they write only security.capability, and they walk by path, which a running
// container can redirect.
//
// [Write] and [Extract] copy a whole volume into a new directory. [Root] copies files out
// of and into a tree that is in use, for "muster cp", and keeps less of them.
//
// # Two passes
//
// A directory that is in use is copied in two passes. WriteBase sends the files that
// have not changed since some time, each named by its stamp: inode, change time and size.
// Once nobody writes, Write sends the whole tree with stamps in the place of those files'
// content. A change to a file gives it another stamp, so a wrong clock can make the second
// pass fail with ErrNoBase, but not use stale content.
package archive

// PAX records.
const (
	xattrRecord = "SCHILY.xattr." // and the attribute's name, as in GNU tar
	stampRecord = "MUSTER.stamp"
)

const selinuxLabel = "security.selinux"
