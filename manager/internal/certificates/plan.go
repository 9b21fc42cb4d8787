// Package certificates obtains and renews the certificates of routes. It runs on the leader. A controller decides
// when a host needs a certificate, and directly issues the certificates of the cluster's own CA. A pool of workers
// carries out the ACME orders that the controller records in the state. See DESIGN.md.
package certificates

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/url"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/internal/routes"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

const (
	// recheck is the longest wait for a renewal, because timers ignore jumps of the wall clock.
	recheck = time.Hour
	// keysDelay is the wait for the route CA's key and the ACME account key to be stored.
	keysDelay = 10 * time.Millisecond
	// maxSpares limits the certificates of earlier directories that a host keeps.
	maxSpares = 2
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
			case state.KindFile:
				if f, _ := s.File(ref.ID); state.IsACMESecret(s.Cluster(), f) {
					return all(s)
				}
			default:
			}
			return nil
		},
		Plan: plan,
	}
}

// plan returns the next change of a host's certificate, or the time until one is due.
func plan(s *state.State, name string, now time.Time) (changes []*raftpb.Change, again time.Duration) {
	h, _ := s.Host(name)
	source := state.Secured(h)
	isUsed := source != nil && source.GetSecret() == ""
	switch {
	case h == nil:
		return nil, 0
	case isUsed && s.Secrets().GetRouteKeys() == nil:
		return []*raftpb.Change{state.CreateRouteKeys(newKeys(s.Cluster().GetId(), now))}, keysDelay
	}
	changes = edited(h, func(next *raftpb.SetCertificate) {
		next.Spares = slices.DeleteFunc(slices.Clone(next.GetSpares()), func(c *clusterpb.Certificate) bool { return untilRenewal(c, now) <= 0 })
		if isUsed {
			again = planUsed(s, next, routes.Directory(s, h), now)
		} else {
			again = planUnused(next, now)
		}
		if again == 0 && len(next.GetSpares()) > 0 {
			again = recheck
		}
	})
	return changes, min(again, recheck)
}

// planUsed handles a host that needs a certificate from a directory, or from the cluster's CA if directory is "". It
// returns the time until the next change, or 0.
func planUsed(s *state.State, next *raftpb.SetCertificate, directory string, now time.Time) time.Duration {
	c := next.GetCertificate()
	spare := slices.IndexFunc(next.GetSpares(), func(c *clusterpb.Certificate) bool { return c.GetDirectory() == directory })
	// If a certificate from the cluster's CA is not valid yet, replace the certificate. That case occurs if the
	// previous leader's clock was ahead.
	isCurrent := c != nil && c.GetDirectory() == directory && (directory != "" || !now.Before(c.GetNotBefore().AsTime()))
	switch left := untilRenewal(c, now); {
	case isCurrent && left > 0:
		next.Order, next.Interim = nil, nil
		return left
	case spare >= 0:
		install(next, next.GetSpares()[spare], feature.CertificateRenewal.In(s.Cluster()))
	case directory == "":
		install(next, issue(s.Secrets().GetRouteKeys(), next.GetHost(), now), feature.CertificateRenewal.In(s.Cluster()))
	case directory == spec.NoACMEDirectory:
		next.Order = nil
	default:
		return planOrder(next, directory, digest(s), now)
	}
	return 0
}

// planUnused handles a host whose ACME certificate is not used by any route. It keeps the certificate until renewal
// is due. If a route for the host is added again before then, the route reuses the certificate. This avoids a new
// order, which would count toward the CA's rate limits.
func planUnused(next *raftpb.SetCertificate, now time.Time) time.Duration {
	next.Order = nil
	if left := untilRenewal(next.GetCertificate(), now); next.GetCertificate().GetDirectory() != "" && left > 0 {
		return left
	}
	next.Certificate = nil
	return 0
}

// planOrder starts the first attempt of an order, or the next one after its backoff. New settings end the backoff. The
// CA's order is then still resumed, unless it is on another server than the directory.
func planOrder(next *raftpb.SetCertificate, directory, settings string, now time.Time) time.Duration {
	old := next.GetOrder()
	switch left := old.GetRetryAt().AsTime().Sub(now); {
	case old.GetSettings() != settings:
		next.Order = &clusterpb.CertificateOrder{Settings: settings}
		if isSameServer(old.GetUrl(), directory) {
			next.Order.Url, next.Order.Key, next.Order.Challenges = old.GetUrl(), old.GetKey(), old.GetChallenges()
		}
	case left > 0:
		return left
	default:
		next.Order = proto.CloneOf(old)
		next.Order.RetryAt = nil
	}
	return 0
}

func isSameServer(a, b string) bool {
	x, errX := url.Parse(a)
	y, errY := url.Parse(b)
	return errX == nil && errY == nil && x.Host == y.Host
}

// install makes c the certificate that nodes serve. If keepsSpares is set, the former certificate of another directory
// becomes a spare, so that a return to that directory needs no order.
func install(next *raftpb.SetCertificate, c *clusterpb.Certificate, keepsSpares bool) {
	spares := slices.Clone(next.GetSpares())
	if old := next.GetCertificate(); keepsSpares && old.GetDirectory() != "" {
		spares = slices.Insert(spares, 0, old)
	}
	spares = slices.DeleteFunc(spares, func(spare *clusterpb.Certificate) bool { return spare.GetDirectory() == c.GetDirectory() })
	next.Certificate, next.Spares, next.Order, next.Interim = c, spares[:min(len(spares), maxSpares)], nil, nil
}

// edited returns the change that edit makes to a host, if any.
func edited(h *clusterpb.Host, edit func(*raftpb.SetCertificate)) []*raftpb.Change {
	before, after := state.SetCertificate(h, h.GetCertificate(), h.GetOrder()), state.SetCertificate(h, h.GetCertificate(), h.GetOrder())
	if edit(after.GetSetCertificate()); proto.Equal(before, after) {
		return nil
	}
	return []*raftpb.Change{after}
}

// digest identifies the ACME settings of a cluster, including the revisions of their secrets. Without the settings of
// format 4, it equals the digest of earlier releases.
func digest(s *state.State) string {
	c := s.Cluster().GetSpec()
	a, dns := c.GetAcme(), c.GetAcme().GetDns()
	settings := fmt.Appendf(nil, "%s\n%s\n%s", spec.ACMEDirectory(c), a.GetEmail(), a.GetCa())
	if a.GetProfile() != "" || a.GetEabSecret() != "" || dns != nil {
		settings = fmt.Appendln(settings, a.GetProfile(), int32(dns.GetProvider()), dns.GetServer(), dns.GetZones(), dns.GetResolvers())
		for _, name := range []string{a.GetEabSecret(), dns.GetSecret()} {
			f, _ := s.FileByName(file.Secret, name)
			settings = fmt.Appendln(settings, f.GetId(), file.Present(f).GetNumber())
		}
	}
	if dns.GetWait() != nil {
		settings = fmt.Appendln(settings, dns.GetWait().AsDuration())
	}
	sum := sha256.Sum256(settings)
	return hex.EncodeToString(sum[:8])
}
