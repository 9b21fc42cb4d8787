// Package address resolves the addresses that a node is given when it founds, joins or
// moves, against the interfaces of its host, and keeps them in the state directory.
package address
