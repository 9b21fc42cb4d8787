package ui

import (
	"cmp"
	"context"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/proto/access"
	accesspb "github.com/muster/muster/proto/access/v1"
	"github.com/muster/muster/proto/event"
)

// restriction is a denial that does not follow from a user's grants. For example, only admins may update a privileged
// service.
type restriction struct {
	kind, name string
	reason     error
}

// restrictable returns the permissions that the cluster can deny for an object even though the object is in the user's
// scope. The cluster denies these permissions together, never individually.
func restrictable(kind string) []access.Permission {
	switch kind {
	case event.Service:
		return []access.Permission{access.UpdateService, access.ExecService}
	case event.Secret:
		return []access.Permission{access.UpdateFile, "remove file", access.UseFile}
	}
	return nil
}

// Can reports whether the session may send a request that concerns an object. For the zero object, it reports whether
// the session may send the request for at least one object.
func (r *Request) Can(method, path string, o access.Object) bool {
	return r.Allows(method, path) && (o.Name == "" || r.User == nil || r.check(r.Permission(method, path), o) == nil)
}

func (r *Request) check(p access.Permission, o access.Object) error {
	if o.Kind == r.restricted.kind && o.Name == r.restricted.name && slices.Contains(restrictable(o.Kind), p) {
		return r.restricted.reason
	}
	return access.CheckObject(r.User, p, o)
}

// Checked returns a Finder that fails if the user does not have the permission p for the subject.
func (find Finder) Checked(p access.Permission) Finder {
	return func(ctx context.Context, r *Request) (*Subject, error) {
		s, err := find(ctx, r)
		if err != nil || s.Object.Name == "" {
			return s, err
		}
		if err := r.loadRestriction(ctx, s.Object); err != nil || p.Role() <= access.Viewer {
			return s, err // the cluster has authorized the read
		}
		return s, r.check(p, s.Object)
	}
}

func (r *Request) loadRestriction(ctx context.Context, o access.Object) error {
	r.restricted = restriction{}
	permissions := restrictable(o.Kind)
	if len(permissions) == 0 || access.IsAdmin(r.User) || !access.Allows(r.User, permissions[0], o) {
		return nil
	}
	response, err := accesspb.NewUserServiceClient(r.Conn).CheckAccess(ctx, &accesspb.CheckAccessRequest{Verb: permissions[0].Verb(), Kind: o.Kind, Name: o.Name})
	if err == nil && !response.GetAllowed() {
		r.restricted = restriction{o.Kind, o.Name, errdefs.ErrPermissionDenied.WithMessage(response.GetReason())}
	}
	return err
}

// Grants describes the session's permissions, such as "deployer,stack=shop" or "admin, limited to viewer".
func (r *Request) Grants() string {
	grants := cmp.Or(access.FormatGrants(r.User), "no role")
	if r.Link == session.Viewer || r.Link == session.Operator {
		return grants + ", limited to " + r.Link.String()
	}
	return grants
}

// NeedsVerification reports whether the request would be Verified if the browser repeated it with the CSRF token.
func (r *Request) NeedsVerification() bool { return !r.Verified && r.Link != session.Viewer }
