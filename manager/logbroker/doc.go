// Package logbroker streams container logs from nodes to clients.
//
// A client subscribes at the leader. The broker sends a publish request to each task's node through
// the node's session. The nodes respond with their own streams, which the broker merges in time
// order (proto/logmerge). Nothing is stored: a slow client applies backpressure to the nodes.
package logbroker
