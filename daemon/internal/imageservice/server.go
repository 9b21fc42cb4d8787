// Package imageservice serves a node's images to root and to users, each within their scope.
package imageservice

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	containerd "github.com/containerd/containerd/v2/core/images"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/image/builtfor"
	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/manager/resolver"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/page"
	"github.com/muster/muster/proto/stack"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/images"
)

// Server implements ImageService and ImageHoldService.
type Server struct {
	controlpb.UnimplementedImageServiceServer
	standalonepb.UnimplementedImageHoldServiceServer
	Node
	Store      *images.Store
	Users      images.Users
	Registries *resolver.Resolver
	// DeniesEgress reports whether the node is in a rehearsal that must not push images; may be nil.
	DeniesEgress func() bool
}

// ListImages returns one page of this node's images.
func (s *Server) ListImages(ctx context.Context, r *controlpb.ListImagesRequest) (*controlpb.ListImagesResponse, error) {
	p, err := page.Of("images", r)
	if err != nil {
		return nil, err
	}
	records, view, err := s.Store.List(s.restrict(ctx))
	if err != nil {
		return nil, err
	}
	resp := &controlpb.ListImagesResponse{}
	resp.Images, resp.NextPageToken = page.Cut(p, slices.Values(records), func(i containerd.Image) string { return i.Name }, func(i containerd.Image) *controlpb.LocalImage {
		described := view(i)
		if r.GetManifests() {
			described.Manifests = images.Manifests(ctx, s.Store, i)
		}
		return described
	})
	return resp, nil
}

// GetImage describes one image in full.
func (s *Server) GetImage(ctx context.Context, r *controlpb.GetImageRequest) (*controlpb.GetImageResponse, error) {
	return images.InspectPlatform(s.restrict(ctx), s.Store, r.GetImage(), r.GetPlatform())
}

// ListAttestations streams the attestation statements of an image.
func (s *Server) ListAttestations(r *controlpb.ListAttestationsRequest, stream controlpb.ImageService_ListAttestationsServer) error {
	return images.Attestations(s.restrict(stream.Context()), s.Store, r, func(desc ocispec.Descriptor, statement io.Reader) error {
		encoded, err := json.Marshal(desc)
		if err == nil {
			err = stream.Send(&controlpb.ListAttestationsResponse{OciDescriptor: encoded})
		}
		if err != nil || !r.GetStatements() {
			return err
		}
		return chunk.Copy(func(data []byte) error { return stream.Send(&controlpb.ListAttestationsResponse{Data: data}) }, statement)
	})
}

// TagImage adds a name to an image.
func (s *Server) TagImage(ctx context.Context, r *controlpb.TagImageRequest) (*controlpb.TagImageResponse, error) {
	return &controlpb.TagImageResponse{}, images.Tag(s.restrict(ctx), s.Store, r.GetImage(), r.GetName())
}

// RemoveImage removes an image from this node.
func (s *Server) RemoveImage(ctx context.Context, r *controlpb.RemoveImageRequest) (*controlpb.RemoveImageResponse, error) {
	// A user who may prune may remove any unused image by its ID, as with PruneItem. That includes an old version in the
	// repository of a privileged service, where the user must not change tags.
	if isPrune := !r.GetForce() && digest.Digest(r.GetImage()).Validate() == nil; !isPrune || authz.CheckPrune(ctx) != nil {
		ctx = s.restrict(ctx)
	}
	if r.GetUntaggedOnly() {
		return images.RemoveUntagged(ctx, s.Store, r.GetImage(), s.Users)
	}
	if r.GetKeepMultipleTags() && !r.GetForce() {
		return images.RemoveSingleTag(ctx, s.Store, r.GetImage(), s.Users)
	}
	return s.Store.Remove(ctx, r.GetImage(), r.GetForce(), s.Users)
}

// HoldImages protects tags from pruning until the caller cancels the call.
func (s *Server) HoldImages(r *standalonepb.HoldImagesRequest, stream standalonepb.ImageHoldService_HoldImagesServer) error {
	if err := stack.ValidateName(r.GetStack()); err != nil && r.GetStack() != "" {
		return err
	}
	if err := images.Hold(builtfor.With(s.restrict(stream.Context()), r.GetStack()), s.Store, r.GetNames()); err != nil {
		return err
	}
	if err := stream.Send(&standalonepb.HoldImagesResponse{}); err != nil {
		return err
	}
	<-stream.Context().Done()
	return nil
}

// PullImage fetches an image from its registry.
func (s *Server) PullImage(r *controlpb.PullImageRequest, stream controlpb.ImageService_PullImageServer) error {
	p := newProgress(func(p *controlpb.ImageProgress) error {
		return stream.Send(&controlpb.PullImageResponse{Progress: p})
	})
	pulled, err := images.PullPlatform(stream.Context(), s.Store, r.GetImage(), r.GetPlatform(), r.GetRegistryAuth(), p.report)
	if errors.As(err, new(*image.Refusal)) {
		err = call.WithSubject(err, call.ReasonImageUnresolved, r.GetImage())
	}
	return p.end(err, pulled)
}

// PushImage sends an image to its registry.
func (s *Server) PushImage(r *controlpb.PushImageRequest, stream controlpb.ImageService_PushImageServer) error {
	if s.DeniesEgress != nil && s.DeniesEgress() {
		return errtext.Preconditionf("this node is in a rehearsal, which pushes images only with --allow-egress")
	}
	p := newProgress(func(p *controlpb.ImageProgress) error {
		return stream.Send(&controlpb.PushImageResponse{Progress: p})
	})
	pushed, err := images.Push(s.restrict(stream.Context()), s.Store, r, p.report)
	return p.end(err, pushed...)
}

// FindBlobs reports the blobs that an archive may omit.
func (s *Server) FindBlobs(ctx context.Context, r *controlpb.FindBlobsRequest) (*controlpb.FindBlobsResponse, error) {
	found, err := images.FindBlobs(s.restrict(ctx), s.Store, r.GetDigests())
	return &controlpb.FindBlobsResponse{Digests: found}, err
}

// LoadImage imports a docker-archive or OCI layout tar.
func (s *Server) LoadImage(stream controlpb.ImageService_LoadImageServer) error {
	first, archive, err := receive(stream.Recv)
	if err != nil {
		return err
	}
	p := newProgress(func(p *controlpb.ImageProgress) error {
		return stream.Send(&controlpb.LoadImageResponse{Progress: p})
	})
	loaded, err := images.LoadPlatforms(s.restrict(stream.Context()), s.Store, archive, first.GetPlatforms(), p.report)
	return p.end(err, loaded...)
}

// ImportImage creates an image from a file system.
func (s *Server) ImportImage(stream controlpb.ImageService_ImportImageServer) error {
	first, archive, err := receive(stream.Recv)
	if err != nil {
		return err
	}
	id, err := images.Import(stream.Context(), s.Store, first.GetOptions(), archive)
	if err != nil {
		return err
	}
	return stream.SendAndClose(&controlpb.ImportImageResponse{Digest: id.String()})
}

// receive returns the first message of an upload and the data of all messages. first is nil if the upload is empty.
func receive[M chunk.Message](recv func() (M, error)) (first M, data io.Reader, err error) {
	switch first, err = recv(); {
	case errors.Is(err, io.EOF):
		return first, bytes.NewReader(nil), nil
	case err != nil:
		return first, nil, fmt.Errorf("receive the archive: %w", err)
	}
	return first, io.MultiReader(bytes.NewReader(first.GetData()), chunk.Receive(recv)), nil
}

// SaveImages streams images as a tar archive.
func (s *Server) SaveImages(r *controlpb.SaveImagesRequest, stream controlpb.ImageService_SaveImagesServer) error {
	return chunk.Send(func(data []byte) error { return stream.Send(&controlpb.SaveImagesResponse{Data: data}) },
		func(w io.Writer) error {
			return images.SavePlatforms(stream.Context(), s.Store, r.GetImages(), r.GetPlatforms(), w)
		})
}

// ListRegistryTags lists the tags of a repository in its registry.
func (s *Server) ListRegistryTags(ctx context.Context, r *controlpb.ListRegistryTagsRequest) (*controlpb.ListRegistryTagsResponse, error) {
	tags, err := s.Registries.Tags(ctx, r.GetRepository(), r.GetRegistryAuth())
	return &controlpb.ListRegistryTagsResponse{Tags: tags}, err
}

// SearchRegistry searches the repositories of a registry.
func (s *Server) SearchRegistry(ctx context.Context, r *controlpb.SearchRegistryRequest) (*controlpb.SearchRegistryResponse, error) {
	results, err := s.Registries.Search(ctx, r)
	return &controlpb.SearchRegistryResponse{Results: results}, err
}
