// Package format lets managers of different versions share one replicated log.
//
// A cluster has a state format, a small number. Every field that was added to commands or snapshots declares the
// format that introduced it, with the option call.v1.since. The leader proposes nothing newer than the cluster's
// format. An upgraded cluster can therefore be downgraded to the previous version until the operator raises the
// format.
package format
