// Package forward routes calls to the node that can serve them.
//
// The leader-only services are registered on one server inside the leader's process. Every other
// server, on every node, forwards calls to those services byte for byte. On the leader, a call goes to the in-process
// server. On any other node, it goes to the leader's port. No proxy code has to be generated or kept in sync with the
// protocol, and a new service is forwarded automatically.
//
// Every node also provides some services to the cluster's users, such as exec. Each node registers these services on
// its own in-process server, and a [Relay] routes each call to the right node.
//
// The caller is authenticated where the call arrives, and its identity travels with the call
// (package call). Only managers are trusted to forward an identity.
package forward
