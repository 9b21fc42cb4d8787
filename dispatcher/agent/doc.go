// Package agent is the worker side of the manager-worker protocol. It keeps one session open with
// the leader whenever there is one. It tries the known managers, follows redirects, registers,
// sends heartbeats, and disconnects from a manager that stops responding to them. A [Handler]
// produces the outgoing messages and processes the incoming ones.
package agent
