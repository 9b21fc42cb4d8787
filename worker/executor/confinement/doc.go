// Package confinement writes a container's isolation settings and resource limits into an OCI spec:
// capabilities, system calls, devices, namespaces and cgroups. A setting that the node does not
// support is rejected with the reason.
package confinement
