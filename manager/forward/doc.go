// Package forward routes calls to the node that can serve them.
//
// The leader-only services are registered on one server inside the leader's process. Every other
// server, on every node, forwards their calls byte for byte: to that server if this node is the
// leader, and otherwise to the leader's port. No proxy code has to be generated or kept in sync
// with the protocol, and a new service is forwarded automatically.
//
// The services that any node provides to the cluster's users, such as exec, are registered the same
// way inside each node. A [Relay] routes their calls there.
//
// The caller is authenticated where the call arrives, and its identity travels with the call
// (package call). Only managers are trusted to forward an identity.
package forward
