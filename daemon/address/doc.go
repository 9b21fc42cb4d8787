// Package address resolves the addresses that a node is given when it bootstraps a cluster, joins
// one or changes address. It resolves them against the host's interfaces and stores them in the
// state directory.
package address
