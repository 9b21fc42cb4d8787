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
// The checksum is there because an archive also travels without age's authentication,
// between a client and a manager. Every version that was released stays readable: the
// golden files are in raftstore/backup.
package backup
