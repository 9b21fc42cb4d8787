// Package bench measures muster's published performance figures on real nodes, and compares them
// with the peer in the same run. `make bench` runs it. Slow results do not fail it.
package bench
