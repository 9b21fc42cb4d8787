// Package proxy is the HTTP proxy that serves the cluster's routes on ports 80 and 443 of every node.
//
// [Run] is the proxy process, which outlives the daemon. [Feed] is the daemon's side: it sends the process its hosts,
// and reads its status. See DESIGN.md.
package proxy
