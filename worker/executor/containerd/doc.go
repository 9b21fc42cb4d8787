// Package containerd runs tasks with containerd. It creates containers with the same environment as
// Docker's, tracks them across restarts of muster and containerd, and frees all their resources. It
// also writes the minimal configuration for the containerd that muster manages.
//
// The OCI spec and the management of containerd are not separate packages, because each would have only one importer.
package containerd
