package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	containerd "github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/errdefs"
	"github.com/moby/buildkit/util/leaseutil"
	"github.com/moby/buildkit/util/progress/logs"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/muster/muster/internal/image/buildconfig"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// builderLabel names the builder that a lease belongs to.
const builderLabel = "io.muster.builder"

// authorLabel marks an image record whose content was not chosen by an admin. The node's image store sets it.
const authorLabel = "io.muster.author"

// adminTagLabel marks a copy from another node, whose tag an admin has chosen on a manager.
const adminTagLabel = "io.muster.admin-tag"

// node is the builder's client for calls to the daemon. The daemon authorizes each call with the permissions of the
// builder's user.
type node struct {
	builds  standalonepb.BuildServiceClient
	builder string
}

func newNode(cfg buildconfig.Config, daemon grpc.ClientConnInterface) node {
	return node{builds: standalonepb.NewBuildServiceClient(daemon), builder: cfg.Name}
}

// checkNames returns an error unless the user may build an image with these names. If names is empty, it checks that
// the user may build an unnamed image. It also reports whether a deploy waits for one of the names.
func (n node) checkNames(ctx context.Context, names []string) (deploying bool, err error) {
	if len(names) == 0 {
		if _, err := n.builds.CheckBuildImage(ctx, &standalonepb.CheckBuildImageRequest{Builder: n.builder}); err != nil {
			return false, fmt.Errorf("name the image with --tag: %w", plain(err))
		}
	}
	for _, name := range names {
		checked, err := n.builds.CheckBuildImage(ctx, &standalonepb.CheckBuildImageRequest{Builder: n.builder, Name: name})
		if status.Code(err) == codes.PermissionDenied {
			return false, fmt.Errorf(`%w; choose a name such as STACK/SERVICE with --tag, or with "image:" in a compose file`, plain(err))
		}
		if err != nil {
			return false, plain(err)
		}
		deploying = deploying || checked.GetDeploying()
	}
	return deploying, nil
}

func (n node) addImage(ctx context.Context, target ocispec.Descriptor, names []string, pushed bool) error {
	_, err := n.builds.AddBuiltImage(ctx, &standalonepb.AddBuiltImageRequest{
		Builder: n.builder, Names: names, Digest: target.Digest.String(), MediaType: target.MediaType, SizeBytes: target.Size, Pushed: pushed,
	})
	if err != nil {
		return fmt.Errorf("store the image: %w", plain(err))
	}
	return nil
}

// plain returns the message of a gRPC error, without its code.
func plain(err error) error { return errors.New(status.Convert(err).Message()) }

// imageView is the node's image store as BuildKit uses it.
type imageView struct {
	images.Store
	node       node
	restricted bool
}

// Get implements images.Store. It hides an image if the user may not use it as a base image. BuildKit then queries the
// registry instead. A tag that has an authorLabel is visible only to deployers who may write that tag.
func (v imageView) Get(ctx context.Context, name string) (images.Image, error) {
	record, err := v.Store.Get(ctx, name)
	if err != nil {
		return record, err
	}
	author := record.Labels[authorLabel]
	if record.Labels[adminTagLabel] != "" && !v.restricted {
		author = ""
	}
	if author != "" && !v.restricted {
		// BuildKit discards the error, so the reason goes to the build's output.
		logs.LoggerFromContext(ctx)(fmt.Appendf(nil,
			"WARNING: using the registry, because the local image %s is from %s; accept it with \"muster image tag %[1]s %[1]s\"\n", name, author))
		return images.Image{}, fmt.Errorf("image %q is from %s: %w", name, author, errdefs.ErrNotFound)
	}
	request := &standalonepb.CheckBuildImageRequest{Builder: v.node.builder, Name: name, Base: author == ""}
	checked, err := v.node.builds.CheckBuildImage(ctx, request)
	if err != nil {
		return images.Image{}, fmt.Errorf("%w: %w", plain(err), errdefs.ErrNotFound)
	}
	for _, warning := range checked.GetWarnings() {
		logs.LoggerFromContext(ctx)(fmt.Appendf(nil, "WARNING: %s\n", warning))
	}
	return record, nil
}

// Update implements images.Store, and discards the record. BuildKit's exporter writes the record before the image is
// complete, and omits the labels that the cluster needs to resolve a name. Create needs no override, because the
// exporter calls Create only if Update fails.
func (imageView) Update(_ context.Context, record images.Image, _ ...string) (images.Image, error) {
	return record, nil
}

// newLeaseManager returns a manager for the leases of one builder. When BuildKit starts, it deletes all temporary
// leases that it can list. The manager therefore hides the leases of other builders, which may be in use.
func newLeaseManager(cfg buildconfig.Config) (*leaseutil.Manager, error) {
	c, err := containerd.New(cfg.Containerd, waitForContainerd())
	if err != nil {
		return nil, fmt.Errorf("connect to containerd: %w", err)
	}
	return leaseutil.WithNamespace(ownLeases{Manager: c.LeasesService(), builder: cfg.Name}, cfg.Namespace), nil
}

// waitForContainerd makes calls wait for a containerd that is restarting.
func waitForContainerd() containerd.Opt {
	return containerd.WithCallOpts([]grpc.CallOption{grpc.WaitForReady(true)})
}

type ownLeases struct {
	leases.Manager
	builder string
}

// Create implements leases.Manager.
func (l ownLeases) Create(ctx context.Context, opts ...leases.Opt) (leases.Lease, error) {
	return l.Manager.Create(ctx, append(slices.Clip(opts), leases.WithLabel(builderLabel, l.builder))...)
}

// List implements leases.Manager.
func (l ownLeases) List(ctx context.Context, filters ...string) ([]leases.Lease, error) {
	all, err := l.Manager.List(ctx, filters...)
	return slices.DeleteFunc(all, func(lease leases.Lease) bool { return lease.Labels[builderLabel] != l.builder }), err
}
