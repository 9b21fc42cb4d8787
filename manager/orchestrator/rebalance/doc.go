// Package rebalance moves tasks of a replicated service to less loaded nodes.
//
// Users start a rebalance. The cluster starts one automatically if a node has more tasks than
// the service's maximum per node, which can happen after a drain. It also starts one for a service
// with the label muster.rebalance=auto, once for each return of a node.
//
// One task moves at a time. Its replacement starts on the other node, and must serve for the
// service's update monitor period before the old task is stopped. If the replacement fails, it is
// removed and the rebalance ends. The scheduler chooses each move just before it starts, so there
// is no stored plan that could go stale. A new leader needs only Service.rebalance.
//
// Restarting a single task is implemented as a move in which the scheduler may choose any node. Restarts also work
// for global services.
package rebalance
