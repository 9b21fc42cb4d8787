// Package recovery lets a cluster continue with one manager, after the loss of its quorum or from a
// backup. [Survey] queries the remaining nodes, [Decide] builds a plan from their responses, and
// the leader then notifies every node of the new epoch ([Announcer]). See DESIGN.md.
//
// Package daemon/node executes the plan, because a recovery restarts the node's components.
package recovery
