// Package gossip uses memberlist to discover the nodes of a cluster and to detect failed nodes
// quickly.
//
// Its results are only hints. When a node is suspected, the leader checks the node's session, and
// the session state is authoritative. All traffic is encrypted with keys that the managers
// distribute and rotate. It is labeled with the cluster ID, so that clusters on the same network
// stay separate.
package gossip
