// Package ipam chooses subnets for networks and addresses within a network. It is pure arithmetic
// on prefixes.
package ipam
