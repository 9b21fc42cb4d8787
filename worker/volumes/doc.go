// Package volumes stores persistent volumes on a node's disk, and mounts the volumes and images
// that tasks use so that they can be bound into containers.
//
// Usage is tracked in the file system: each task has a directory, with a subdirectory for each
// mount. Neither a daemon restart nor a reboot therefore loses a volume or leaks a mount. [Users]
// stores its records in the same directories. DESIGN.md describes snapshots.
package volumes
