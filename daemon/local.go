package daemon

import (
	"context"
	"io"
	"slices"

	containerd "github.com/containerd/containerd/v2/core/images"

	"github.com/muster/muster/daemon/node"
	"github.com/muster/muster/gateway/dashboard"
	"github.com/muster/muster/internal/chunk"
	"github.com/muster/muster/manager/resolver"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/page"
	"github.com/muster/muster/worker/describe"
	"github.com/muster/muster/worker/images"
)

// local implements LocalService and ImageService for a node and its images.
type local struct {
	controlpb.UnimplementedImageServiceServer
	node.Local
	version   string
	runtime   *runtime
	dashboard *dashboard.Server // nil if the dashboard is disabled
}

var _ nodepb.LocalServiceServer = (*local)(nil)

// GetStatus returns the status of the daemon and its cluster membership.
func (l *local) GetStatus(ctx context.Context, r *nodepb.GetStatusRequest) (*nodepb.GetStatusResponse, error) {
	resp, err := l.Local.GetStatus(ctx, r)
	resp.ContainerdVersion, resp.ContainerdPid = l.runtime.version(ctx), int32(l.runtime.pid())
	return resp, err
}

// DescribeMachine describes the host, even if it is not in a cluster.
func (l *local) DescribeMachine(ctx context.Context, _ *nodepb.DescribeMachineRequest) (*nodepb.DescribeMachineResponse, error) {
	cfg := l.runtime.cfg
	d, err := describe.Node(describe.Given{
		Hostname: cfg.Name, Version: l.version, ContainerdVersion: l.runtime.version(ctx), Labels: cfg.labels(), Generic: cfg.generic(),
	})
	return &nodepb.DescribeMachineResponse{
		Description: d, OperatingSystem: describe.OperatingSystem(), StateDir: cfg.StateDir, CgroupVersion: describe.CgroupVersion(),
	}, err
}

// CheckLogin verifies credentials against their registry.
func (l *local) CheckLogin(ctx context.Context, r *nodepb.CheckLoginRequest) (*nodepb.CheckLoginResponse, error) {
	registries := resolver.Resolver{HostsDir: l.runtime.cfg.HostsDir}
	return &nodepb.CheckLoginResponse{}, registries.CheckLogin(ctx, r.GetRegistryAuth())
}

// ListImages returns one page of this node's images.
func (l *local) ListImages(ctx context.Context, r *controlpb.ListImagesRequest) (*controlpb.ListImagesResponse, error) {
	p, err := page.Of("images", r)
	if err != nil {
		return nil, err
	}
	records, view, err := l.runtime.images.List(ctx)
	if err != nil {
		return nil, err
	}
	resp := &controlpb.ListImagesResponse{}
	resp.Images, resp.NextPageToken = page.Cut(p, slices.Values(records), func(i containerd.Image) string { return i.Name }, view)
	return resp, nil
}

// RemoveImage removes an image from this node.
func (l *local) RemoveImage(ctx context.Context, r *controlpb.RemoveImageRequest) (*controlpb.RemoveImageResponse, error) {
	users := func(ctx context.Context, r *dispatchpb.FindImageUsersRequest) (*dispatchpb.FindImageUsersResponse, error) {
		return node.ImageUsers(ctx, l.Node, r)
	}
	return l.runtime.images.Remove(ctx, r.GetImage(), r.GetForce(), users)
}

// PullImage fetches an image from its registry or from another node.
func (l *local) PullImage(r *controlpb.PullImageRequest, stream controlpb.ImageService_PullImageServer) error {
	p := newProgress(func(p *controlpb.ImageProgress) error {
		return stream.Send(&controlpb.PullImageResponse{Progress: p})
	})
	image, err := l.runtime.images.Pull(stream.Context(), r.GetImage(), r.GetRegistryAuth(), p.report)
	return p.end(err, image)
}

// LoadImage imports a docker-archive or OCI layout tar.
func (l *local) LoadImage(stream controlpb.ImageService_LoadImageServer) error {
	p := newProgress(func(p *controlpb.ImageProgress) error {
		return stream.Send(&controlpb.LoadImageResponse{Progress: p})
	})
	loaded, err := l.runtime.images.Load(stream.Context(), chunk.Receive(stream.Recv), p.report)
	return p.end(err, loaded...)
}

// GetImage describes one image in full.
func (l *local) GetImage(ctx context.Context, r *controlpb.GetImageRequest) (*controlpb.GetImageResponse, error) {
	return images.Inspect(ctx, l.runtime.images, r.GetImage())
}

// TagImage adds a name to an image.
func (l *local) TagImage(ctx context.Context, r *controlpb.TagImageRequest) (*controlpb.TagImageResponse, error) {
	return &controlpb.TagImageResponse{}, images.Tag(ctx, l.runtime.images, r.GetImage(), r.GetName())
}

// SaveImages streams images as a tar archive.
func (l *local) SaveImages(r *controlpb.SaveImagesRequest, stream controlpb.ImageService_SaveImagesServer) error {
	return chunk.Send(func(data []byte) error { return stream.Send(&controlpb.SaveImagesResponse{Data: data}) },
		func(w io.Writer) error { return images.Save(stream.Context(), l.runtime.images, r.GetImages(), w) })
}

// PushImage sends an image to its registry.
func (l *local) PushImage(r *controlpb.PushImageRequest, stream controlpb.ImageService_PushImageServer) error {
	p := newProgress(func(p *controlpb.ImageProgress) error {
		return stream.Send(&controlpb.PushImageResponse{Progress: p})
	})
	pushed, err := images.Push(stream.Context(), l.runtime.images, r, p.report)
	return p.end(err, pushed...)
}

// progress reports the progress of an image transfer to a client.
type progress struct {
	updates chan images.Progress
	sent    chan error
	send    func(*controlpb.ImageProgress) error
	// warnings are sent with the final result, because updates can be dropped.
	warnings []string
}

// newProgress returns a progress reporter. The reporter sends from a single goroutine, because a stream
// does not allow concurrent sends. It buffers only one update and drops the rest, so that a slow client
// never blocks the transfer.
func newProgress(send func(*controlpb.ImageProgress) error) *progress {
	p := &progress{updates: make(chan images.Progress, 1), sent: make(chan error, 1), send: send}
	go func() {
		var err error
		for u := range p.updates {
			if err == nil {
				err = send(&controlpb.ImageProgress{Stage: u.Stage, DoneBytes: u.Done, TotalBytes: u.Total})
			}
		}
		p.sent <- err
	}()
	return p
}

func (p *progress) report(u images.Progress) {
	if u.Warning != "" {
		p.warnings = append(p.warnings, u.Warning)
	}
	select {
	case p.updates <- u:
	default:
	}
}

// end sends the final result.
func (p *progress) end(err error, loaded ...*clusterpb.NodeImage) error {
	close(p.updates)
	if sendErr := <-p.sent; err == nil {
		err = sendErr
	}
	if err != nil {
		return err
	}
	return p.send(&controlpb.ImageProgress{Stage: "done", Images: loaded, Warnings: p.warnings})
}
