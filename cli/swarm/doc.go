// Package swarm implements the swarm commands, one per file. They create, join and leave a cluster.
package swarm
