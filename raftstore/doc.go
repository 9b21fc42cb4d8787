// Package raftstore replicates the state of the cluster between managers.
//
// There is one write path: [Store.Propose] turns typed changes into one log entry, raft commits it,
// and package state applies it to produce the next [state.State]. All other code reads immutable
// States and waits on a [Subscription].
package raftstore
