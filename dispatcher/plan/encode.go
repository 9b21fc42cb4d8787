package plan

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/protocopy"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// sharedSettings are the settings that all nodes share.
type sharedSettings struct {
	*dispatchpb.Settings

	// encoded returns Assignments that contain only these settings.
	encoded func() ([]byte, error)
}

func shareSettings(s *dispatchpb.Settings) *sharedSettings {
	return &sharedSettings{s, sync.OnceValues(func() ([]byte, error) { return proto.Marshal(&dispatchpb.Assignments{Settings: s}) })}
}

// encodedDelta is the encoding of Assignments that contain only the new and changed entries of a meshDelta.
type encodedDelta struct {
	wire []byte
	// Peer i is wire[offsets[i]:offsets[i+1]].
	offsets []int
}

func (d *meshDelta) encode() (e encodedDelta, err error) {
	e.wire, err = proto.Marshal(&dispatchpb.Assignments{Ports: d.ports, Services: d.services, Hosts: d.hosts})
	e.offsets = []int{len(e.wire)}
	for i := 0; i < len(d.peers) && err == nil; i++ {
		e.wire, err = proto.MarshalOptions{}.MarshalAppend(e.wire, &dispatchpb.Assignments{Peers: d.peers[i : i+1]})
		e.offsets = append(e.offsets, len(e.wire))
	}
	return e, err
}

// partsFor returns the encoded entries, without the node's own peer.
func (d *meshDelta) partsFor(nodeID string) ([][]byte, error) {
	if d.encoded == nil {
		return nil, nil
	}
	e, err := d.encoded()
	if err != nil {
		return nil, err
	}
	if i, own := searchPeer(d.peers, nodeID); own {
		return [][]byte{e.wire[:e.offsets[i]], e.wire[e.offsets[i+1]:]}, nil
	}
	return [][]byte{e.wire}, nil
}

// Response returns the SessionResponse with the result of Since(old), or of Resume if old is nil. Any protobuf codec
// can encode it. The daemon's codec encodes the mesh and the settings only once for all nodes.
func (s *Set) Response(old *Set, a *dispatchpb.Assignments) proto.Message {
	r := response{SessionResponse: &dispatchpb.SessionResponse{Kind: &dispatchpb.SessionResponse_Assignments{Assignments: a}}, set: s}
	if old != nil {
		r.base = old.mesh
	} else {
		r.base, _ = s.knownMesh(a.GetMeshBase())
	}
	return r
}

// response updates a node that has the base mesh.
type response struct {
	*dispatchpb.SessionResponse

	set  *Set
	base *mesh
}

// MarshalParts returns the encoding in parts, which the caller must not modify. It relies on the protobuf rule that
// concatenated messages decode as their merge.
func (r response) MarshalParts() ([][]byte, error) {
	a := protocopy.Shallow(r.GetAssignments())
	a.Peers, a.Ports, a.Services, a.Hosts = nil, nil, nil, nil
	a.Settings = &dispatchpb.Settings{SelfIndex: a.GetSettings().GetSelfIndex(), Endpoints: a.GetSettings().GetEndpoints()}
	own, ownErr := proto.Marshal(a)
	settings, settingsErr := r.set.shared.encoded()
	parts, meshErr := r.set.mesh.since(r.base).partsFor(r.set.nodeID)
	if err := errors.Join(ownErr, settingsErr, meshErr); err != nil {
		return nil, fmt.Errorf("encode the assignments of node %s: %w", r.set.nodeID, err)
	}
	parts = append(parts, settings, own)

	size := 0
	for _, part := range parts {
		size += len(part)
	}
	field := r.ProtoReflect().Descriptor().Fields().ByName("assignments").Number()
	header := protowire.AppendVarint(protowire.AppendTag(nil, field, protowire.BytesType), uint64(size))
	return slices.Insert(parts, 0, header), nil
}
