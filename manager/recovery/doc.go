// Package recovery lets a cluster go on with one manager, after the loss of its quorum or
// from a backup. [Survey] asks the nodes that are left, [Decide] makes a plan of their
// answers, and the leader then tells every node of the new epoch ([Announcer]). See DESIGN.md.
package recovery
