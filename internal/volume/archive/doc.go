// Package archive writes a directory as a tar archive and extracts an archive into a directory. It
// preserves numeric owners, modes, modification times, extended attributes, hard and symbolic
// links, FIFOs and devices. Sockets, which belong to a process, and the attributes that belong to a host
// (package hostattr) are omitted.
//
// The package runs as root and trusts neither directories nor archives: a container may change the directory while it
// is read, and an archive may come from anyone.
//
// The tar packages of containerd and Docker are designed for image layers. The only extended attribute that they write
// is security.capability. They also walk by path, so a running container can redirect the walk with a symlink.
//
// [Write] and [Extract] copy a whole volume into a new directory. [Root] copies files out of and into a tree
// that is in use, for "muster cp", and preserves less metadata. All three need Linux. [PackPortable] and
// [UnpackPortable] are the local side of "muster cp" on other systems.
//
// # Sparse files
//
// [Write] and [WriteBase] omit holes, using GNU tar's sparse format 1.0. Every extraction turns blocks of zeros into holes.
//
// # Two passes
//
// A volume move normally sends changed blocks, and uses only [Describe] and [Assemble]. Archives are its fallback.
//
// A directory that is in use is copied in two passes. WriteBase sends the files that have not changed since a given
// time. It names each file by the file's stamp: inode, change time and size. Once all writers have stopped, Write sends
// the whole tree with stamps in place of those files' content. Any change to a file changes its stamp. A wrong clock
// can therefore cause ErrNoBase in the second pass, but never stale content.
package archive

// PAX records.
const (
	xattrRecord = "SCHILY.xattr." // followed by the attribute name, as in GNU tar
	stampRecord = "MUSTER.stamp"
)
