// Package dispatcher is the manager side of the manager-worker protocol. It sends each node its
// desired state and stores the status that nodes report.
//
// A [Server] runs on every manager. Only the server whose [Server.Lead] is running has sessions; the others redirect
// workers to the leader. Two pure packages make the decisions: dispatcher/plan computes a node's assignments, and
// dispatcher/lease decides when a node is lost. This package has the loops and sessions that act on those decisions.
// The worker side is dispatcher/agent. DESIGN.md describes the protocol and its rationale.
package dispatcher
