// Package soak applies random faults and planned changes to a cluster of five real
// nodes. After each one the cluster has to recover completely: every node is ready,
// every replica responds through every node, no task runs twice, and no acknowledged
// write is lost.
//
// The workload includes Postgres on a named volume, with clients that record every
// acknowledged commit. Two servers never run on the volume, no server starts on an
// empty volume without an explicit command, and no acknowledged row is missing.
// The database moves between a service, a stack, a standalone container, a Compose
// project, a Deployment and a StatefulSet. A failover or the restore of a snapshot or a backup
// may lose only the rows that the old server acknowledged after the capture. In an automatic
// failover, the old server acknowledges no row after the new one has started.
//
// The rules of the operator's schedules (integration/FAULTS.md) apply here too. An update that has
// succeeded serves through every node. A database that is unusable for a minute is named by a finding,
// which does not end meanwhile, and a recovered cluster has no error. Clients that follow events or a
// Kubernetes watch, and resume through any manager, end with the same objects as a list.
package soak
