// Package upgrade is "muster swarm upgrade", which restarts the nodes one by one into the version
// that is installed on them.
//
// The client, not the leader, drives the upgrade, because the leader runs the old version until the end. The client
// stores no progress. It derives the remaining work from the versions that nodes run, and from a label on the node that
// it drained. The command can therefore be interrupted and run again, from any manager.
package upgrade
