package images

import (
	"cmp"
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
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// Users queries the cluster for the users of an image. The response is empty if the node is not in
// a cluster.
type Users func(context.Context, *dispatchpb.FindImageUsersRequest) (*dispatchpb.FindImageUsersResponse, error)

// Remove removes the image with the given name, or all names of the given digest, and returns the removals. Content is
// deleted with its last tag. Unless force is set, Remove keeps an image if containers use it or the cluster needs it.
// Even with force, the image's content remains until its containers are removed. The exception is a forced removal by
// ID, which ignores stopped standalone containers. On error, the response lists the removals that succeeded.
func (s *Store) Remove(ctx context.Context, name string, force bool, users Users) (*controlpb.RemoveImageResponse, error) {
	ctx = s.inNamespace(ctx)
	records, err := s.records().matchWithTags(ctx, name)
	if err != nil {
		return nil, err
	}
	return s.removeRecords(ctx, records, name, force, users)
}

// RemoveUntagged is like [Store.Remove] without force, but rejects an image that has a tag.
func RemoveUntagged(ctx context.Context, s *Store, name string, users Users) (*controlpb.RemoveImageResponse, error) {
	ctx = s.inNamespace(ctx)
	records, err := s.records().match(ctx, name)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(records, isTag); i >= 0 {
		return nil, fmt.Errorf("image %q: it is tagged as %s: %w", name, displayName(records[i]), errdefs.ErrFailedPrecondition)
	}
	return s.removeRecords(ctx, records, name, false, users)
}

// RemoveSingleTag is like [Store.Remove] without force. As Docker does, it rejects the ID of an image that has several
// tags, even in one repository.
func RemoveSingleTag(ctx context.Context, s *Store, name string, users Users) (*controlpb.RemoveImageResponse, error) {
	ctx = s.inNamespace(ctx)
	records, err := s.records().matchWithTags(ctx, name)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(records, isTag); isID(name) && i >= 0 && slices.ContainsFunc(records[i+1:], isTag) {
		used, err := s.usedBy(ctx)
		content := records[i].Target.Digest
		// Report a running container first, because forcing the removal would fail too.
		return nil, cmp.Or(err, removal{content: content, users: used[content], byID: true}.checkStandalone(true),
			conflict(fmt.Sprintf("%.12s", content.Encoded()), "must be forced", "image is referenced in multiple repositories"))
	}
	return s.removeRecords(ctx, records, name, false, users)
}

// conflict returns Docker's error for a rejected removal.
func conflict(subject, remedy, reason string) error {
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("conflict: unable to delete %s (%s) - %s", subject, remedy, reason))
}

// removeRecords removes the records that match the given name.
func (s *Store) removeRecords(ctx context.Context, records []images.Image, name string, force bool, users Users) (*controlpb.RemoveImageResponse, error) {
	used, err := s.usedBy(ctx)
	if err != nil {
		return nil, err
	}
	all, err := s.records().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	resp := &controlpb.RemoveImageResponse{}
	var errs []error
	for _, r := range removals(records, all) {
		r.users = used[r.content]
		r.byID = isID(name) && strings.HasPrefix(r.content.Encoded(), strings.TrimPrefix(name, "sha256:"))
		err := cmp.Or(r.authorize(ctx), r.checkStandalone(force))
		// As in Docker, stopped standalone containers do not block a forced removal. They need only their snapshots,
		// not the image.
		if force && r.byID {
			r.users = slices.DeleteFunc(r.users, func(u user) bool { return u.standalone != nil })
		}
		err = cmp.Or(err, r.check(force))
		if err == nil && !force {
			err = cmp.Or(s.holds.check(r.selected), r.checkRemovable(ctx, users))
		}
		if err == nil {
			err = s.remove(ctx, r, resp)
		}
		errs = append(errs, err)
	}
	if len(resp.GetUntagged())+len(resp.GetDeleted()) > 0 {
		s.changed.Notify()
	}
	return resp, errors.Join(errs...)
}

// removal describes the records to remove for one digest.
type removal struct {
	content digest.Digest
	// selected lists the tags to remove, or the digest records if no tag was requested. rest lists the other digest
	// records, which are also removed if no tag is left.
	selected, rest []images.Image
	// emptied lists the digest record of each repository that loses its last tag for the content. The field is set only
	// if a tag in another repository keeps the content; see the field "left".
	emptied []images.Image
	// left is a tag that is not being removed, or "" if there is none.
	left string
	// users are this node's containers that use the content.
	users []user
	// byID is set if the image was named by its ID.
	byID bool
	// shared is set if a repository outside the caller's scope also has the content.
	shared bool
}

// removals groups the requested records by content.
func removals(selected, all []images.Image) (list []removal) {
	for _, record := range selected {
		content := record.Target.Digest
		if slices.ContainsFunc(list, func(r removal) bool { return r.content == content }) {
			continue
		}
		r := removal{content: content}
		for _, other := range all {
			isSelected := slices.ContainsFunc(selected, func(i images.Image) bool { return i.Name == other.Name })
			switch tag := isTag(other); {
			case other.Target.Digest != content:
			case tag && isSelected:
				r.selected = append(r.selected, other)
			case tag:
				r.left = other.Name
			default:
				r.rest = append(r.rest, other)
			}
		}
		if len(r.selected) == 0 { // untagged content was requested by digest
			r.selected, r.rest = r.rest, nil
		} else if r.left != "" {
			r.emptied = emptiedRecords(r, selected, all)
		}
		list = append(list, r)
	}
	return list
}

// emptiedRecords finds the repositories that lose their last tag for the content, and returns their digest records. It
// excludes the records that a user has pulled by digest, unless they are among the requested records.
func emptiedRecords(r removal, requested, all []images.Image) []images.Image {
	return slices.DeleteFunc(slices.Clone(r.rest), func(record images.Image) bool {
		count := func(list []images.Image) int {
			return len(slices.DeleteFunc(slices.Clone(list), func(tag images.Image) bool { return !isTag(tag) || digestName(tag) != record.Name }))
		}
		isRequested := slices.ContainsFunc(requested, func(other images.Image) bool { return other.Name == record.Name })
		return record.Labels[taggedAtLabel] != "" && !isRequested || count(r.selected) == 0 || count(r.selected) < count(all)
	})
}

// tagged reports whether the removal is for tags rather than untagged content.
func (r removal) tagged() bool { return isTag(r.selected[0]) }

// authorize checks that the caller may remove the records. A digest record in r.rest may be outside the caller's write
// access. Such a record is not removed, and it keeps the content.
func (r *removal) authorize(ctx context.Context) error {
	// Permission to remove the named records also covers the dangling record. The dangling record itself is checked
	// only if the request selects no named record.
	named := slices.DeleteFunc(slices.Clone(r.selected), isDangling)
	if len(named) == 0 {
		named = r.selected
	}
	for _, record := range named {
		if err := checkWrite(ctx, record); err != nil {
			return err
		}
	}
	r.shared = slices.ContainsFunc(r.rest, func(other images.Image) bool { return !isDangling(other) && checkWrite(ctx, other) != nil })
	return nil
}

// checkStandalone applies Docker's rules for an image that standalone containers use, with Docker's messages.
func (r removal) checkStandalone(force bool) error {
	if r.left != "" {
		return nil
	}
	var soft error
	imageID := fmt.Sprintf("%.12s", r.content.Encoded())
	for _, u := range r.users {
		switch state := u.standalone.GetState(); {
		case u.standalone == nil:
		case !r.byID && r.tagged():
			soft = conflict(displayName(r.selected[0]), "must be forced", fmt.Sprintf("container %.12s is using its referenced image %s", u.id, imageID))
		case state == standalonepb.State_STATE_RUNNING || state == standalonepb.State_STATE_PAUSED || state == standalonepb.State_STATE_RESTARTING:
			return conflict(imageID, "cannot be forced", fmt.Sprintf("image is being used by running container %.12s", u.id))
		default:
			soft = conflict(imageID, "must be forced", fmt.Sprintf("image is being used by stopped container %.12s", u.id))
		}
	}
	if force {
		return nil
	}
	return soft
}

// check rejects the removal of an image that this node needs.
func (r removal) check(force bool) error {
	name := displayName(r.selected[0])
	switch {
	case !r.tagged() && r.left != "":
		return fmt.Errorf("image %q: it is tagged as %s: remove that tag: %w", name, image.Familiar(r.left), errdefs.ErrFailedPrecondition)
	case r.left == "" && len(r.users) > 0 && !force:
		return fmt.Errorf("conflict: image %q is used by containers on this node (%d); --force untags it anyway: %w",
			name, len(r.users), errdefs.ErrFailedPrecondition)
	case !r.tagged() && len(r.users) > 0:
		return fmt.Errorf("image %q: it is used by containers on this node (%d) and is removed with them: %w", name, len(r.users), errdefs.ErrFailedPrecondition)
	}
	return nil
}

// checkRemovable rejects the removal if the cluster needs the image or cannot be queried.
func (r removal) checkRemovable(ctx context.Context, users Users) error {
	question := &dispatchpb.FindImageUsersRequest{}
	for _, record := range r.selected {
		question.Names = append(question.Names, record.Name)
	}
	if r.left == "" {
		question.Digest = r.content.String()
	}
	name := displayName(r.selected[0])
	resp, err := users(ctx, question)
	switch {
	case err != nil:
		return fmt.Errorf("image %q: cannot check with a manager whether a service needs it; --force removes it from this node anyway: %w", name, err)
	case len(resp.GetServices()) > 0:
		return fmt.Errorf("conflict: image %q is used by %s; --force removes it from this node anyway: %w",
			name, formatServices(resp), errdefs.ErrFailedPrecondition)
	case resp.GetElsewhere():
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
func (s *Store) remove(ctx context.Context, r removal, resp *controlpb.RemoveImageResponse) error {
	defer s.Forget(&Image{Digest: r.content})
	list := slices.Concat(r.selected, r.emptied)
	kept := r.left != "" || r.shared || len(r.users) > 0
	if !kept {
		list = append(list, r.rest...)
	}
	err := s.records().drop(ctx, func(record images.Image) {
		isSelected := slices.ContainsFunc(r.selected, func(other images.Image) bool { return other.Name == record.Name })
		if isSelected && !slices.ContainsFunc(r.selected, isDangling) { // a dangling image has no visible name to report
			resp.Untagged = append(resp.Untagged, record.Name)
			s.emit(ctx, "untag", record)
		}
	}, list...)
	if err != nil || kept {
		return err
	}
	resp.Deleted = append(resp.Deleted, r.content.String())
	s.emit(ctx, "delete", archiveEntry{target: r.selected[0].Target}.record())
	return nil
}
