// Package certificates obtains and renews the certificates of routes. It runs on the leader. A controller decides
// when a host needs a certificate, and directly issues the certificates of the cluster's own CA. A pool of workers
// carries out the ACME orders that the controller records in the state. See DESIGN.md.
package certificates

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/internal/routes"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

const (
	// recheck is the longest wait for a renewal, because timers ignore jumps of the wall clock.
	recheck = time.Hour
	// keysDelay is the wait for the route CA's key and the ACME account key to be stored.
	keysDelay = 10 * time.Millisecond
)

func controller() *control.Controller {
	all := func(s *state.State) (names []string) {
		for h := range s.Hosts() {
			names = append(names, h.GetId())
		}
		return names
	}
	return &control.Controller{
		Name: "certificates",
		Keys: all,
		KeysOf: func(s *state.State, ref state.Ref) []string {
			switch ref.Kind {
			case state.KindHost:
				return []string{ref.ID}
			case state.KindCluster: // contains the ACME settings
				return all(s)
			default:
				return nil
			}
		},
		Plan: plan,
	}
}

// plan returns the next change of a host's certificate, or the time until one is due.
func plan(s *state.State, name string, now time.Time) ([]*raftpb.Change, time.Duration) {
	h, _ := s.Host(name)
	source, keys := state.Secured(h), s.Secrets().GetRouteKeys()
	switch {
	case h == nil:
		return nil, 0
	case source == nil || source.GetSecret() != "":
		return planUnused(h, now)
	case keys == nil:
		return []*raftpb.Change{state.CreateRouteKeys(newKeys(s.Cluster().GetId(), now))}, keysDelay
	}
	directory, c := routes.Directory(s, h), h.GetCertificate()
	// If a certificate from the cluster's CA is not valid yet, replace the certificate. That case occurs if the
	// previous leader's clock was ahead.
	isCurrent := c != nil && c.GetDirectory() == directory && (directory != "" || !now.Before(c.GetNotBefore().AsTime()))
	switch left := untilRenewal(c, now); {
	case isCurrent && left > 0 && h.GetOrder() != nil:
		return set(h, c, nil), 0
	case isCurrent && left > 0:
		return nil, min(left, recheck)
	case directory == "":
		return set(h, issue(keys, name, now), nil), 0
	}
	return planOrder(h, digest(s.Cluster().GetSpec()), now)
}

// planUnused handles a host whose ACME certificate is not used by any route. It keeps the certificate until renewal
// is due. If a route for the host is added again before then, the route reuses the certificate. This avoids a new
// order, which would count toward the CA's rate limits.
func planUnused(h *clusterpb.Host, now time.Time) ([]*raftpb.Change, time.Duration) {
	c := h.GetCertificate()
	switch left := untilRenewal(c, now); {
	case c != nil && (c.GetDirectory() == "" || left <= 0):
		return set(h, nil, nil), 0
	case h.GetOrder() != nil:
		return set(h, c, nil), 0
	case c != nil:
		return nil, min(left, recheck)
	}
	return nil, 0
}

// planOrder starts the first attempt of an order, or the next one after its backoff.
func planOrder(h *clusterpb.Host, settings string, now time.Time) ([]*raftpb.Change, time.Duration) {
	order := h.GetOrder()
	switch left := order.GetRetryAt().AsTime().Sub(now); {
	case order.GetSettings() != settings:
		return set(h, h.GetCertificate(), &clusterpb.CertificateOrder{Settings: settings}), 0
	case state.IsOrdering(h):
		return nil, 0
	case left > 0:
		return nil, min(left, recheck)
	}
	order = proto.CloneOf(order)
	order.RetryAt = nil
	return set(h, h.GetCertificate(), order), 0
}

func set(h *clusterpb.Host, c *clusterpb.Certificate, order *clusterpb.CertificateOrder) []*raftpb.Change {
	return []*raftpb.Change{state.SetCertificate(h, c, order)}
}

// untilRenewal returns the time until two thirds of the certificate's lifetime have passed.
func untilRenewal(c *clusterpb.Certificate, now time.Time) time.Duration {
	start, end := c.GetNotBefore().AsTime(), c.GetNotAfter().AsTime()
	return end.Add(-end.Sub(start) / 3).Sub(now)
}

// digest identifies the ACME settings of a cluster.
func digest(c *clusterpb.ClusterSpec) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\n%s\n%s", spec.ACMEDirectory(c), c.GetAcme().GetEmail(), c.GetAcme().GetCa()))
	return hex.EncodeToString(sum[:8])
}
