// Package ruleset represents the routing mesh as data: two nftables tables per address family, with
// static chains and changing sets. It also computes the differences between two such tables.
//
// [New] returns the table of an empty mesh, and the Put methods of [Table] populate it. [NewZones] returns the second
// table. [Diff] compares a table with the table in the kernel; [Read], [Apply] and [Remove] do the I/O. The path of a
// packet through the chains is drawn in ingress/DESIGN.md.
package ruleset
