// Package meshpatch converts between complete mesh entries and patches. A patch omits the list elements that are also in
// its base, which is the receiver's version of the entry. See ListPatch in dispatch.proto.
//
// The Diff functions modify neither argument. The Expand functions complete an entry in place, and fail if it does not
// match the base. They leave a complete entry unchanged. The base of a new entry is nil.
package meshpatch

import (
	"cmp"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/protocopy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/spec"
)

// DiffPeer returns p as a patch of base.
func DiffPeer(base, p *dispatchpb.Peer) *dispatchpb.Peer {
	p = protocopy.Shallow(p)
	p.Attachments, p.AttachmentsPatch = diffNested(base.GetAttachments(), p.GetAttachments(), (*clusterpb.Attachment).GetNetworkId, addressesOf, diffStrings)
	return p
}

// ExpandPeer is the inverse of DiffPeer.
func ExpandPeer(base, p *dispatchpb.Peer) error {
	err := expandNested(base.GetAttachments(), &p.Attachments, p.GetAttachmentsPatch(), addressesOf)
	p.AttachmentsPatch = nil
	return err
}

// DiffPort returns p as a patch of base.
func DiffPort(base, p *dispatchpb.MeshPort) *dispatchpb.MeshPort {
	p = protocopy.Shallow(p)
	p.Endpoints, p.EndpointsPatch = diffEndpoints(base.GetEndpoints(), p.GetEndpoints())
	return p
}

// ExpandPort is the inverse of DiffPort.
func ExpandPort(base, p *dispatchpb.MeshPort) error {
	err := expand(base.GetEndpoints(), &p.Endpoints, p.GetEndpointsPatch())
	p.EndpointsPatch = nil
	return err
}

// DiffService returns s as a patch of base.
func DiffService(base, s *dispatchpb.MeshService) *dispatchpb.MeshService {
	s = protocopy.Shallow(s)
	s.Endpoints, s.EndpointsPatch = diffEndpoints(base.GetEndpoints(), s.GetEndpoints())
	s.Unready, s.UnreadyPatch = diffEndpoints(base.GetUnready(), s.GetUnready())
	s.Callers, s.CallersPatch = diffCallers(base.GetCallers(), s.GetCallers())
	return s
}

// ExpandService is the inverse of DiffService.
func ExpandService(base, s *dispatchpb.MeshService) error {
	endpointsErr := expand(base.GetEndpoints(), &s.Endpoints, s.GetEndpointsPatch())
	unreadyErr := expand(base.GetUnready(), &s.Unready, s.GetUnreadyPatch())
	callersErr := expandNested(base.GetCallers(), &s.Callers, s.GetCallersPatch(), prefixesOf)
	s.EndpointsPatch, s.UnreadyPatch, s.CallersPatch = nil, nil, nil
	return cmp.Or(endpointsErr, unreadyErr, callersErr)
}

// DiffHost returns h as a patch of base.
func DiffHost(base, h *dispatchpb.MeshHost) *dispatchpb.MeshHost {
	h = protocopy.Shallow(h)
	h.Routes, h.RoutesPatch = diffNested(base.GetRoutes(), h.GetRoutes(), routeKey, endpointsOf, diffEndpoints)
	return h
}

// ExpandHost is the inverse of DiffHost.
func ExpandHost(base, h *dispatchpb.MeshHost) error {
	err := expandNested(base.GetRoutes(), &h.Routes, h.GetRoutesPatch(), endpointsOf)
	h.RoutesPatch = nil
	return err
}

type endpoint interface {
	proto.Message
	GetTaskId() string
}

func diffEndpoints[E endpoint](base, list []E) ([]E, *dispatchpb.ListPatch) {
	return diff(base, list, E.GetTaskId, equalMessages)
}

func diffStrings(base, list []string) ([]string, *dispatchpb.ListPatch) {
	return diff(base, list, func(s string) string { return s }, func(a, b string) bool { return a == b })
}

// diffCallers compares the rules at equal positions. A rule has no ID, but the rules are in the order of the allow list.
func diffCallers(base, list []*dispatchpb.MeshCaller) ([]*dispatchpb.MeshCaller, *dispatchpb.ListPatch) {
	position := func(c *dispatchpb.MeshCaller) string {
		return strconv.Itoa(max(slices.Index(base, c), slices.Index(list, c)))
	}
	return diffNested(base, list, position, prefixesOf, diffStrings)
}

func routeKey(r *dispatchpb.MeshRoute) string { return spec.RouteName(r.GetRoute()) }

func addressesOf(a *clusterpb.Attachment) *[]string { return &a.Addresses }

func prefixesOf(c *dispatchpb.MeshCaller) *[]string { return &c.Prefixes }

func endpointsOf(r *dispatchpb.MeshRoute) *[]*dispatchpb.MeshEndpoint { return &r.Endpoints }
