// Package localregistry runs image registries next to a cluster of real nodes, and configures the nodes and clients
// that use them.
package localregistry
