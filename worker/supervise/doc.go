// Package supervise runs child processes that must survive a crash of the daemon: containerd, the logger and the
// resolver. A restarted daemon adopts the child that the previous daemon left running instead of starting a second one.
package supervise
