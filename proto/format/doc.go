// Package format lets managers of different versions share one replicated log.
//
// A cluster has a state format, a small number. Every field that was added to commands or snapshots declares
// the format that introduced it, with the option call.v1.since. The leader proposes nothing newer than the
// cluster's format, so an upgraded cluster can still be downgraded to the previous version, as long as the
// operator has not raised the format.
package format
