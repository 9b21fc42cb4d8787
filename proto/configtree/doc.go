// Package configtree defines the content of a config that stands for a directory
// or a file on the user's machine, such as the source of a relative bind mount in
// a compose file. The client packs it, the managers check it, and nodes unpack it.
//
// A tree is a tar archive. Its first entry is the root, ".", which is a directory
// or a regular file. The others are directories, regular files and symbolic links,
// and each comes after the directory that it is in.
//
// As in Git, a tree records names, contents, link targets and whether a file is
// executable. It has no owners, times or other permissions, and is not compressed,
// so two checkouts of the same files pack to the same bytes and deploying from
// another machine replaces no task.
package configtree
