// Package scheduler places tasks on nodes.
//
// It places all pending tasks in one pass. Tasks with the same service and spec_version are
// equivalent, so each node is ranked once per such group and then kept in a heap. The cost is
// nodes + tasks, not nodes × tasks.
//
// A task goes to the best node that passes the filters (filter.go). Nodes rank in Swarm's spread order (spread.go):
// placement preferences first, then nodes where the service does not keep failing, then the fewest
// tasks of the service, then the fewest tasks. The status of an unschedulable task records the
// reason.
//
// Services with a higher priority are placed first and preempt tasks of lower priority
// (preempt.go).
//
// manager/allocator assigns addresses to the placed tasks within the same change.
//
// See DESIGN.md for the accounting rules.
package scheduler
