// Package backup is the format of a cluster's backups.
//
// A backup file is an archive, encrypted in age's format (https://age-encryption.org/v1).
// An archive of version 1 has four parts:
//
//	muster-backup 1\n
//	the Manifest as one line of JSON\n
//	a snapshot of the state (raft.v1.SnapshotHeader), compressed with zstd
//	the SHA-256 of all bytes before it, 32 bytes
//
// The checksum is needed because a client and a manager exchange the archive without age encryption, and so
// without age's integrity check. Every released archive version must stay readable. The golden files that test
// this are in raftstore/backup.
package backup
