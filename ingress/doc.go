// Package ingress is the node's data plane: the routing mesh that serves published ports, the
// overlay between nodes, and the attachment of tasks to both. All of it is programmed into the
// kernel.
//
// A [Plane] receives the complete desired state as a [Want]. A pure function computes the desired
// kernel state from it (internal/plan). The Plane applies that state on every change and every 30
// seconds, and repairs and counts any drift. The executor attaches tasks with [Plane.Attach] before
// it starts them. DESIGN.md shows the path of a packet and lists the internal packages.
package ingress
