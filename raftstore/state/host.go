package state

import (
	"iter"
	"slices"
	"time"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
)

const (
	hostByOwner = iota
	hostBySecret
	hostByWildcard // the wildcard that matches the host, if the host has routes
	hostRouted
	hostOrdering
	hostByAuthServer
	hostWithRecord
)

// KindHost is the kind of HTTP hosts.
const KindHost Kind = "host"

func hostKind() *kind[*clusterpb.Host] {
	keyIf := func(listed bool, value string) []string {
		if !listed {
			return nil
		}
		return []string{value}
	}
	return &kind[*clusterpb.Host]{
		name: KindHost,
		key:  (*clusterpb.Host).GetId,
		indexes: []func(*clusterpb.Host) []string{
			hostByOwner: func(h *clusterpb.Host) (ids []string) {
				for _, r := range h.GetRoutes() {
					ids = append(ids, r.GetOwnerId())
				}
				return ids
			},
			hostBySecret: func(h *clusterpb.Host) (names []string) {
				for _, r := range h.GetRoutes() {
					names = append(names, routeopt.Secrets(r.GetRoute())...)
				}
				return names
			},
			hostByAuthServer: func(h *clusterpb.Host) (names []string) {
				for _, r := range h.GetRoutes() {
					if name := routeopt.AuthServer(r.GetRoute()).Name; name != "" {
						names = append(names, name)
					}
				}
				return names
			},
			hostByWildcard: func(h *clusterpb.Host) []string { return keyIf(len(h.GetRoutes()) > 0, spec.Wildcard(h.GetId())) },
			hostRouted:     func(h *clusterpb.Host) []string { return keyIf(len(h.GetRoutes()) > 0, "") },
			hostOrdering:   func(h *clusterpb.Host) []string { return keyIf(IsOrdering(h), "") },
			hostWithRecord: func(h *clusterpb.Host) []string { return keyIf(h.GetRecord() != nil, "") },
		},
		item: func(h *clusterpb.Host) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Host{Host: h}}
		},
		object: (*raftpb.SnapshotItem).GetHost,
		shiftTimes: func(old *clusterpb.Host, by time.Duration) *clusterpb.Host {
			if old.GetOrder() == nil {
				return old
			}
			h := shallow(old)
			h.Order = shallow(old.GetOrder())
			shiftBack(by, &h.Order.RetryAt)
			return h
		},
	}
}

// Host returns the host with that name.
func (s *State) Host(name string) (*clusterpb.Host, bool) { return objectsOf(s).hosts.get(name) }

// Hosts yields every host, ordered by name.
func (s *State) Hosts() iter.Seq[*clusterpb.Host] { return objectsOf(s).hosts.all() }

// HostsOf yields the hosts on which a service or balancer has a route, ordered by name.
func HostsOf(s *State, ownerID string) iter.Seq[*clusterpb.Host] {
	return objectsOf(s).hosts.with(hostByOwner, ownerID)
}

// OrderingHosts yields the hosts for which [IsOrdering] is true, ordered by name.
func OrderingHosts(s *State) iter.Seq[*clusterpb.Host] {
	return objectsOf(s).hosts.with(hostOrdering, "")
}

// HostsWithRecord yields the hosts that have the record of a DNS challenge, ordered by name.
func HostsWithRecord(s *State) iter.Seq[*clusterpb.Host] {
	return objectsOf(s).hosts.with(hostWithRecord, "")
}

// IsOrdering reports whether an attempt to order the host's certificate is due or in progress.
func IsOrdering(h *clusterpb.Host) bool {
	return h.GetOrder() != nil && h.GetOrder().GetRetryAt() == nil
}

// Secured returns the route that determines the source of a host's certificate, or nil if no route has TLS.
func Secured(h *clusterpb.Host) *clusterpb.Route {
	for _, r := range h.GetRoutes() {
		if spec.RouteTLS(r.GetRoute()) != clusterpb.Route_TLS_OFF {
			return r.GetRoute()
		}
	}
	return nil
}

// Overlapping returns the routes that may match the same requests as a route of the named host. These are the routes of
// the host itself and of the wildcard that matches the host. If the host is itself a wildcard, the routes of all hosts
// that the wildcard matches are included. The routes of [spec.AnyHost] are omitted, unless that is the named host.
func Overlapping(s *State, name string) []*clusterpb.HostRoute {
	return objectsOf(s).overlapping(name)
}

func (o *objects) overlapping(name string) []*clusterpb.HostRoute {
	own, _ := o.hosts.get(name)
	wildcard, _ := o.hosts.get(spec.Wildcard(name))
	routes := slices.Concat(own.GetRoutes(), wildcard.GetRoutes())
	for h := range o.hosts.with(hostByWildcard, name) {
		routes = append(routes, h.GetRoutes()...)
	}
	return routes
}

// SetCertificate replaces the certificate and the order of a host. It is skipped if a field other than the routes has
// changed since h was read.
func SetCertificate(h *clusterpb.Host, c *clusterpb.Certificate, order *clusterpb.CertificateOrder) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_SetCertificate{
		SetCertificate: &raftpb.SetCertificate{
			Host: h.GetId(), Version: h.GetVersion(), Certificate: c, Order: order,
			Spares: h.GetSpares(), Interim: h.GetInterim(), Record: h.GetRecord(),
		},
	}}
}

func (tx *tx) setCertificate(c *raftpb.SetCertificate) {
	old, ok := tx.hosts.get(c.GetHost())
	if !ok || old.GetVersion() != c.GetVersion() {
		return
	}
	h := shallow(old)
	h.Version, h.Certificate, h.Order = tx.index, c.GetCertificate(), c.GetOrder()
	h.Spares, h.Interim, h.Record = c.GetSpares(), c.GetInterim(), c.GetRecord()
	tx.storeHost(h)
}

// updateInterim sets the interim certificate of h, which is the next version of a host whose routes change. It copies
// the content of the secret, because the same command may remove the secret.
func (tx *tx) updateInterim(h *clusterpb.Host) {
	old, _ := tx.hosts.get(h.GetId())
	switch source, name := Secured(h), Secured(old).GetSecret(); {
	case !feature.CertificateRenewal.In(tx.cluster.one()):
	case source == nil || source.GetSecret() != "":
		if len(h.GetInterim()) > 0 {
			h.Version, h.Interim = tx.index, nil
		}
	case name != "":
		f, _ := tx.FileByName(file.Secret, name)
		h.Version = tx.index
		h.Interim, _ = tx.FileContent(f.GetId(), file.Present(f).GetNumber())
	}
}

// IsACMESecret reports whether the ACME settings name the secret f.
func IsACMESecret(c *clusterpb.Cluster, f *clusterpb.File) bool {
	a, name := c.GetSpec().GetAcme(), f.GetSpec().GetName()
	return f.GetSpec().GetKind() == file.Secret && (name == a.GetEabSecret() || name == a.GetDns().GetSecret())
}

// storeHost writes a host, or deletes it if it has no route, certificate or DNS record.
func (tx *tx) storeHost(h *clusterpb.Host) {
	if len(h.GetRoutes()) == 0 && h.GetCertificate() == nil && len(h.GetSpares()) == 0 && h.GetRecord() == nil {
		remove(tx, &tx.hosts, h)
		return
	}
	set(tx, &tx.hosts, h)
}

// CreateRouteKeys stores the keys for the certificates of routes, unless the cluster has them already.
func CreateRouteKeys(keys *clusterpb.RouteKeys) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_CreateRouteKeys{CreateRouteKeys: &raftpb.CreateRouteKeys{Keys: keys}}}
}

func (tx *tx) createRouteKeys(keys *clusterpb.RouteKeys) {
	if old := tx.secrets.one(); old != nil && old.GetRouteKeys() == nil {
		next := shallow(old)
		next.RouteKeys = keys
		tx.setSecrets(next)
	}
}
