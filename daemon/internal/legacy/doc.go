// Package legacy provides compatibility with release c45c217. That release predates state formats, and its protobuf
// schema is not wire-compatible with later ones. [Migrate] converts its state directory, [NewServer] serves its gRPC
// routes, and [Fence] keeps its daemons out of a migrated cluster.
package legacy

// release is the commit that this package supports.
const release = "c45c217"
