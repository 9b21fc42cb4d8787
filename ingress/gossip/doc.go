// Package gossip uses memberlist to discover the nodes of a cluster and to detect failed nodes
// quickly.
//
// Gossip results are only hints. When gossip suspects that a node has failed, the leader checks the node's session,
// whose state is authoritative. All traffic is encrypted with keys that the managers distribute and rotate. The traffic
// is also labeled with the cluster ID, so that clusters on the same network stay separate.
package gossip
