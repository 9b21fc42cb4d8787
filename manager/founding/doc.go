// Package founding computes the initial state of a new cluster: its root certificate, secrets,
// ingress network and first manager. It writes nothing. The first manager proposes
// [Founding.Changes] to its empty store.
package founding
