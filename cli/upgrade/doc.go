// Package upgrade is "muster swarm upgrade", which restarts the nodes one by one into
// the version that is installed on them.
//
// The client drives it rather than the leader, because the leader runs the old version
// until the end. The client keeps no progress: what is left follows from the versions
// that nodes run, and from a label on the node that it drained. So it can be interrupted
// and run again, from any manager.
package upgrade
