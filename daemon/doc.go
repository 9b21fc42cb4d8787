// Package daemon implements the command that runs a node. It reads the configuration, locks the
// state directory, runs containerd and the logger as child processes, and provides [node] with the
// host, its network and its disk.
package daemon
