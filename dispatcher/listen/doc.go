// Package listen serves all protocols of a node on one TCP port. TLS selects the protocol (ALPN)
// and authenticates the peer, and the connection then goes to that protocol's listener. The
// daemon's unix socket is a local listener on the same gRPC server.
package listen
