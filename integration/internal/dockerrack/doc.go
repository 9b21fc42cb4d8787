// Package dockerrack connects Docker's clients to real nodes.
package dockerrack
