// Package configtree defines the content of a config that represents a directory or file on the user's host. An
// example is the source of a relative bind mount in a compose file. The client packs the content, the managers
// check it, and nodes unpack it.
//
// A tree is a tar archive. Its first entry is the root, ".", which is a directory or a regular file. The other
// entries are directories, regular files and symbolic links, and each comes after its parent directory.
//
// As in Git, a tree records names, contents, link targets and whether a file is executable. It has no owners, times or
// other permissions, and is not compressed. Two checkouts of the same files therefore pack to the same bytes, and
// deploying the same files from another host does not replace any task.
//
// A tree from [Build] is the exception: its entries have their own permissions. Such a tree can also be the content
// of a secret.
package configtree
