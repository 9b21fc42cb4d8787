// Package listen serves all protocols of a node on one TCP port. TLS selects the protocol (ALPN)
// and authenticates the peer, and the connection then goes to that protocol's listener. The daemon's unix socket has
// its own gRPC server, whose listener is wrapped with [Local].
package listen
