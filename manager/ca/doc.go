// Package ca is the cluster's certificate authority. It creates the root, signs node certificates,
// and serves ca.v1 on every manager.
//
// The root's key is in the replicated state, so any manager can sign certificates, unless the cluster
// uses external CAs for signing. DESIGN.md describes root rotation. A node is recorded in the state
// before it gets its certificate, so no certificate exists for an unknown node.
package ca
