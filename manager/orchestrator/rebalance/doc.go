// Package rebalance moves tasks of a replicated service to less loaded nodes.
//
// Users begin a rebalance. The cluster begins one by itself only where a node has
// more tasks than the service's maximum per node, as a drain may leave it.
//
// One task moves at a time. Its replacement starts on the other node, and must
// serve for the monitor period of the service's updates before the old task is
// stopped. If it does not, it is removed and the rebalance ends. The scheduler
// chooses each move when its turn has come, so there is no stored plan that could
// go stale: all that a new leader needs is Service.rebalance.
//
// The restart of one task is such a move too, to wherever the scheduler places the
// replacement. It is also for global services.
package rebalance
