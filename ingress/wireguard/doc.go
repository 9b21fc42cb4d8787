// Package wireguard manages the device that carries a node's encrypted traffic to other nodes. It
// uses kernel WireGuard or, if that is unavailable, a userspace process that runs [Serve]. Both are
// configured the same way.
package wireguard
