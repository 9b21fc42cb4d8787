// Package format is the rule by which managers of different versions share one
// replicated log.
//
// A cluster has a state format, a small number. Every field that was added to commands
// or snapshots names the format that introduced it, by the option call.v1.since. The
// leader proposes nothing that is newer than the cluster's format, so an upgraded cluster
// can go back to the previous version until the operator raises the format.
package format
