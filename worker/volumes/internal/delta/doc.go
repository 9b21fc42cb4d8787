// Package delta keeps a copy of a directory tree on another node up to date by sending only the changed blocks.
//
// A [Source] writes one round as a one-way stream. A [Replica] receives the round, commits it atomically, and turns its
// content into a tree on request. DESIGN.md describes the formats and the recovery after a crash.
package delta
