package imageservice

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"

	"github.com/muster/muster/internal/api/nodeevents"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/images"
)

// Node is the image store's view of the rest of the node. Set its fields before the store is used.
type Node struct {
	Events *nodeevents.Log
	// Standalone returns the node's standalone containers, running or not.
	Standalone func() []*standalonepb.Container
	// InCluster reports whether the node is a member of a cluster.
	InCluster func() bool
}

var _ images.Observer = (*Node)(nil)

// Containers implements [images.Observer].
func (n *Node) Containers() []*standalonepb.Container { return n.Standalone() }

// ImageEvent implements [images.Observer].
func (n *Node) ImageEvent(action string, id digest.Digest, name string) {
	n.LabeledImageEvent(action, id, name, nil)
}

// LabeledImageEvent implements [images.LabelObserver]. In a cluster, it skips load, pull, untag and delete, because the
// managers generate those events from the node's image reports.
func (n *Node) LabeledImageEvent(action string, id digest.Digest, name string, labels map[string]string) {
	if slices.Contains([]string{"load", "pull", "untag", "delete"}, action) && n.InCluster() {
		return
	}
	if action == event.Create {
		labels = nil // as in Docker, a label filter selects only the tag events of a build
	}
	e := &eventspb.Event{Type: event.Image, Action: action, Id: id.String(), Name: name, Labels: labels, Attributes: maps.Collect(maps.All(labels))}
	e.Attributes["name"] = name
	if action == "pull" || action == "push" { // Docker identifies these events by reference
		r, _ := image.Parse(name)
		e.Id, e.Attributes["name"] = name, r.FamiliarName()
	}
	n.Events.Publish(e)
}

// CheckWrite returns PermissionDenied unless the caller may write an image name. The name is empty for an untagged
// image. Only admins may change a repository that a standalone container uses, because the container may have access to
// the host and may be recreated from the changed image.
func (n *Node) CheckWrite(ctx context.Context, name string) error {
	if err := authz.CheckImage(ctx, access.WriteImage, name); err != nil || !authz.IsRestricted(ctx) {
		return err
	}
	written, _ := image.Parse(name)
	for _, c := range n.Standalone() {
		for used := range pod.Images(c.GetSpec().GetTask()) {
			if r, err := image.Parse(used); err == nil && r.Repository == written.Repository {
				return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf(
					"permission denied: changing image %s, which a standalone container uses, needs the role admin", text.Quote(r.FamiliarName())))
			}
		}
	}
	return nil
}

// restrict limits the store to the images in the caller's scope.
func (n *Node) restrict(ctx context.Context) context.Context {
	if !authz.IsRestricted(ctx) {
		return ctx
	}
	return images.WithAccess(images.WithAuthor(ctx, "user "+call.From(ctx).User), images.Access{
		Read:  func(name string) bool { return authz.CheckImage(ctx, access.ReadImage, name) == nil },
		Write: func(name string) error { return n.CheckWrite(ctx, name) },
	})
}
