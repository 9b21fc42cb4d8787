// Package conntrack lists and deletes the flows that the kernel tracks.
//
// A node may have hundreds of thousands of flows, and most of the cost of a full dump is in the
// kernel. Where possible, the package therefore has the kernel filter by address, protocol or port
// (CTA_FILTER, since Linux 5.8). Older kernels dump all flows, and the package filters them.
// Results are parsed in place, without an allocation per flow.
package conntrack
