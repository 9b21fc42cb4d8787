// Package mtls implements node identity: the key and certificate on disk, their issuance and
// renewal, the TLS settings built from them, and the authorization of calls.
//
// A certificate's subject names the node (CN), its role (OU) and its cluster (O), as in Docker
// Swarm. Every connection between nodes uses TLS 1.3, and both ends are verified against the
// cluster's root. Settings are read for each new connection, so a renewed certificate needs no
// restart. See DESIGN.md.
//
// Workers also receive calls, so authorization is here and not in package manager.
package mtls
