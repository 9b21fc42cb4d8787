package images

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"

	controlpb "github.com/muster/muster/proto/control/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/image"
)

// Users queries the cluster for the users of an image. The response is empty if the node is not in
// a cluster.
type Users func(context.Context, *dispatchpb.FindImageUsersRequest) (*dispatchpb.FindImageUsersResponse, error)

// Remove removes the image with the given name, or all names of the given digest, and returns what
// was removed. Content is deleted with its last tag. An image that containers use or the cluster
// needs is kept unless force is set. Even then, its content remains as long as the containers do.
// On error, the response lists the removals that succeeded.
func (s *Store) Remove(ctx context.Context, name string, force bool, users Users) (*controlpb.RemoveImageResponse, error) {
	ctx = s.inNamespace(ctx)
	records, err := s.records().match(ctx, name)
	if err != nil {
		return nil, err
	}
	used, err := s.usedBy(ctx)
	if err != nil {
		return nil, err
	}
	all, err := s.records().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	went := &controlpb.RemoveImageResponse{}
	var errs []error
	for _, r := range removals(records, all) {
		r.containers = len(used[r.content])
		err := r.check(force)
		if err == nil && !force {
			err = r.checkRemovable(ctx, users)
		}
		if err == nil {
			err = s.remove(ctx, r, went)
		}
		errs = append(errs, err)
	}
	if len(went.GetUntagged()) > 0 {
		s.changed.Notify()
	}
	return went, errors.Join(errs...)
}

// removal describes the records to remove for one digest.
type removal struct {
	content digest.Digest
	// asked are the tags to remove, or the digest records if no tag was requested. rest are the other
	// digest records, which are also removed if no tag is left.
	asked, rest []images.Image
	// left is a tag that is not being removed, or "" if there is none.
	left string
	// containers is the number of this node's containers that use the content.
	containers int
}

// removals groups the requested records by content.
func removals(asked, all []images.Image) (list []removal) {
	for _, record := range asked {
		content := record.Target.Digest
		if slices.ContainsFunc(list, func(r removal) bool { return r.content == content }) {
			continue
		}
		r := removal{content: content}
		for _, other := range all {
			going := slices.ContainsFunc(asked, func(i images.Image) bool { return i.Name == other.Name })
			switch tag := digestName(other) != other.Name; {
			case other.Target.Digest != content:
			case tag && going:
				r.asked = append(r.asked, other)
			case tag:
				r.left = other.Name
			default:
				r.rest = append(r.rest, other)
			}
		}
		if len(r.asked) == 0 { // untagged content was requested by digest
			r.asked, r.rest = r.rest, nil
		}
		list = append(list, r)
	}
	return list
}

// tagged reports whether the removal is for tags rather than untagged content.
func (r removal) tagged() bool { return digestName(r.asked[0]) != r.asked[0].Name }

// check rejects the removal of an image that this node needs.
func (r removal) check(force bool) error {
	name := image.Familiar(r.asked[0].Name)
	switch {
	case !r.tagged() && r.left != "":
		return fmt.Errorf("image %q: it is tagged as %s: remove that tag: %w", name, image.Familiar(r.left), errdefs.ErrFailedPrecondition)
	case r.left == "" && r.containers > 0 && !force:
		return fmt.Errorf("conflict: image %q is used by containers on this node (%d); --force untags it anyway: %w",
			name, r.containers, errdefs.ErrFailedPrecondition)
	case !r.tagged() && r.containers > 0:
		return fmt.Errorf("image %q: it is used by containers on this node (%d) and is removed with them: %w", name, r.containers, errdefs.ErrFailedPrecondition)
	}
	return nil
}

// checkRemovable rejects the removal if the cluster needs the image or cannot be queried.
func (r removal) checkRemovable(ctx context.Context, users Users) error {
	question := &dispatchpb.FindImageUsersRequest{}
	for _, record := range r.asked {
		question.Names = append(question.Names, record.Name)
	}
	if r.left == "" {
		question.Digest = r.content.String()
	}
	name := image.Familiar(r.asked[0].Name)
	answer, err := users(ctx, question)
	switch {
	case err != nil:
		return fmt.Errorf("image %q: cannot check with a manager whether a service needs it; --force removes it from this node anyway: %w", name, err)
	case len(answer.GetServices()) > 0:
		return fmt.Errorf("conflict: image %q is used by %s; --force removes it from this node anyway: %w",
			name, formatServices(answer), errdefs.ErrFailedPrecondition)
	case answer.GetElsewhere():
		return fmt.Errorf("conflict: image %q is a replica of an image loaded on another node, kept in case that node is lost; "+
			"--force removes it from this node anyway: %w", name, errdefs.ErrFailedPrecondition)
	}
	return nil
}

// formatServices formats the services that use an image.
func formatServices(a *dispatchpb.FindImageUsersResponse) string {
	word, more := "services ", ""
	if len(a.GetServices()) == 1 && a.GetMore() == 0 {
		word = "service "
	}
	if a.GetMore() > 0 {
		more = fmt.Sprintf(" (and %d more)", a.GetMore())
	}
	return word + strings.Join(a.GetServices(), ", ") + more
}

// remove performs a removal and adds the result to the response.
func (s *Store) remove(ctx context.Context, r removal, went *controlpb.RemoveImageResponse) error {
	defer s.Forget(&Image{Digest: r.content})
	for _, record := range r.asked {
		if err := s.records().drop(ctx, record); err != nil {
			return err
		}
		went.Untagged = append(went.Untagged, record.Name)
	}
	if r.left != "" || r.containers > 0 {
		return nil
	}
	for _, record := range r.rest {
		if err := s.records().drop(ctx, record); err != nil {
			return err
		}
	}
	went.Deleted = append(went.Deleted, r.content.String())
	return nil
}
