// Package dns is the DNS resolver for a node's tasks. It is a process that outlives the daemon and
// listens on 127.0.0.11 in each task's network namespace. [Run] is its main function, and the
// daemon sends it names through a [Feed]. ingress/dns/names resolves the names, and
// ingress/dns/upstream forwards other queries. DESIGN.md gives the rationale.
package dns
