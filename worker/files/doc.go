// Package files provides secrets and configs to tasks as in-memory files. They are stored on a tmpfs that
// is mounted only while a task needs it. On Linux 6.4 and later, the tmpfs is never swapped out. Only a writable
// config tree is copied to a disk.
//
// A node fetches the content of a secret or config only once, even if many of the node's tasks use it. The file system
// counts the references: each task has a hard link to the content, and content without such a link is removed. No other
// state is needed, so neither a daemon restart nor an interruption leaks anything.
package files
