// Package rootca determines which root certificates the nodes of a cluster trust, and the progress
// of a CA rotation. manager/ca/DESIGN.md describes the steps.
package rootca

import (
	"bytes"
	"crypto/sha256"
	"iter"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// maxCrossSigned is the maximum number of CA rotations that a client can miss and still verify the cluster with its old
// root.
const maxCrossSigned = 4

// Trusted returns the PEM roots that nodes should trust: the cluster's current root, followed by the new root
// during a rotation.
func Trusted(c *clusterpb.Cluster) []byte {
	return slices.Concat(c.GetRootCa(), c.GetRootRotation().GetRootCa())
}

// Signing returns the PEM root that signs certificates now: the last of [Trusted].
func Signing(c *clusterpb.Cluster) []byte {
	if r := c.GetRootRotation(); r != nil {
		return r.GetRootCa()
	}
	return c.GetRootCa()
}

// CrossSigned returns the PEM certificates that chain the [Signing] root to the earlier roots,
// newest first.
func CrossSigned(c *clusterpb.Cluster) [][]byte {
	chain := c.GetCrossSigned()
	if next := c.GetRootRotation().GetCrossSigned(); len(next) > 0 {
		chain = slices.Concat([][]byte{next}, chain)
	}
	return chain[:min(len(chain), maxCrossSigned)]
}

// ExternalCAs returns the external CAs in s that sign with the given root.
func ExternalCAs(s *clusterpb.ClusterSpec, rootPEM []byte) (found []*clusterpb.ExternalCA) {
	for _, e := range s.GetExternalCas() {
		if bytes.Equal(e.GetCaCert(), rootPEM) {
			found = append(found, e)
		}
	}
	return found
}

// Digest returns the hash that identifies PEM roots in the settings sent to nodes.
func Digest(roots []byte) []byte {
	sum := sha256.Sum256(roots)
	return sum[:]
}

// UpToDate reports whether the node trusts exactly the [Trusted] roots. Such a node also has a certificate from
// the [Signing] root, because a node receives the roots and its certificate together.
func UpToDate(c *clusterpb.Cluster, n *clusterpb.Node) bool {
	next, ok := bytes.CutPrefix(n.GetDescription().GetTrustedRoots(), c.GetRootCa())
	return ok && bytes.Equal(next, c.GetRootRotation().GetRootCa())
}

// MayFinish reports whether a rotation is in progress and no node needs the old root.
func MayFinish(c *clusterpb.Cluster, nodes iter.Seq[*clusterpb.Node]) bool {
	for n := range nodes {
		if !UpToDate(c, n) {
			return false
		}
	}
	return c.GetRootRotation() != nil
}
