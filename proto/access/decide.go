package access

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/restrict"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/stack"
)

// Object is the target that a scope is matched against.
type Object struct {
	// Kind is the user-facing kind, such as "secret".
	Kind   string
	Name   string
	Labels map[string]string
	// Unclaimed marks a volume that does not exist yet. Services refer to a volume only by name, so a stack-scoped
	// grant covers an unclaimed volume only if the volume's name has the stack's prefix.
	Unclaimed bool
}

// Spec is the spec of any kind of object.
type Spec interface {
	GetName() string
	GetLabels() map[string]string
}

// ObjectOf returns the Object for a spec.
func ObjectOf(kind string, s Spec) Object {
	return Object{Kind: kind, Name: s.GetName(), Labels: s.GetLabels()}
}

const (
	stackKind  = "stack"
	volumeKind = "volume"
)

// Stack returns the Object for an entire stack. A scope covers this Object only if the scope covers every
// object that the stack could contain.
func Stack(name string) Object {
	return Object{Kind: stackKind, Name: name, Labels: map[string]string{stack.Label: name}}
}

// IsAdmin reports whether the user may do everything.
func IsAdmin(u *clusterpb.User) bool { return AllowsAll(u, ManageUser) }

// Allows reports whether the user has a permission for an object.
func Allows(u *clusterpb.User, p Permission, o Object) bool {
	return allows(u, p, func(g *clusterpb.Grant) bool { return covers(g, o) })
}

// AllowsAll reports whether the user has a permission for every object.
func AllowsAll(u *clusterpb.User, p Permission) bool { return allows(u, p, unscoped) }

// Check returns PermissionDenied unless the user has the permission for at least one object.
func Check(u *clusterpb.User, p Permission) error {
	if allows(u, p, always) {
		return nil
	}
	role, r := p.rule()
	needed := RoleName(role)
	if r == clusterWide && role != Admin {
		needed += " without a scope"
	}
	return deny(u, fmt.Sprintf(`"%s %s" needs the role %s`, p.Verb(), strings.Join(p.Kinds(), " or "), needed))
}

// CheckObject is like [Allows] but returns a PermissionDenied error that names the missing
// requirement.
func CheckObject(u *clusterpb.User, p Permission, o Object) error {
	if Allows(u, p, o) {
		return nil
	}
	if Allows(u, p, Object{Kind: o.Kind, Name: o.Name, Labels: o.Labels}) {
		return deny(u, fmt.Sprintf("the name of the new %s %s must begin with %s", o.Kind, text.Quote(o.Name), text.Quote(o.Labels[stack.Label]+"_")))
	}
	err := deny(u, fmt.Sprintf("%s %s needs the role %s with a scope that covers it", o.Kind, text.Quote(o.Name), RoleName(p.Role())))
	if p == UseNetwork {
		return fmt.Errorf("%w; to share the network, an admin can grant %s,name=%s", err, RoleName(NetworkUser), o.Name)
	}
	return err
}

// CheckNew is [CheckObject] for an object that the user is creating. If adding labels would put the object into
// one of the user's scopes, the error names those labels.
func CheckNew(u *clusterpb.User, p Permission, o Object) error {
	err := CheckObject(u, p, o)
	if err == nil {
		return nil
	}
	for _, g := range u.GetGrants() {
		if options := missingLabels(g, o); options != "" && p.grantedBy(g.GetRole()) {
			return fmt.Errorf("%w; to create it in that scope, add%s", err, options)
		}
	}
	return err
}

// missingLabels returns the --label options that would put object o into the scope of grant g, or "" if labels are not
// enough.
func missingLabels(g *clusterpb.Grant, o Object) (options string) {
	labels := map[string]string{}
	if g.GetStack() != "" {
		labels[stack.Label] = strings.ReplaceAll(g.GetStack(), "*", "NAME")
	}
	maps.Copy(labels, g.GetLabels())
	maps.Copy(labels, o.Labels)
	if !covers(g, Object{Kind: o.Kind, Name: o.Name, Labels: labels}) {
		return ""
	}
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		if _, set := o.Labels[key]; !set {
			options += " --label " + key + "=" + labels[key]
		}
	}
	return options
}

// CheckAdmin rejects an admin-only setting unless the user is an admin. The second argument describes the
// setting, such as "a bind mount". If the description is empty, CheckAdmin returns nil.
func CheckAdmin(u *clusterpb.User, action string) error {
	if action == "" || IsAdmin(u) {
		return nil
	}
	return deny(u, action+" needs the role admin")
}

// CheckUnscoped returns PermissionDenied unless the user has a permission for every object. The last argument
// describes the action.
func CheckUnscoped(u *clusterpb.User, p Permission, action string) error {
	if AllowsAll(u, p) {
		return nil
	}
	return deny(u, fmt.Sprintf("%s needs the role %s without a scope", action, RoleName(p.Role())))
}

func deny(u *clusterpb.User, reason string) error {
	if strings.HasPrefix(u.GetName(), kubename.AccountPrefix) { // its roles are derived from its bindings, not granted
		return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("permission denied: %s; %s is a service account", reason, u.GetName()))
	}
	return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("permission denied: %s; user %s has %s", reason, u.GetName(), cmp.Or(FormatGrants(u), "no role")))
}

func allows(u *clusterpb.User, p Permission, inScope func(*clusterpb.Grant) bool) bool {
	switch role, r := p.rule(); r {
	case perObject:
		return hasGrantFor(u, p, inScope)
	case anyScope:
		return role == noRole || hasGrantFor(u, p, always)
	case clusterWide:
		return hasGrantFor(u, p, unscoped)
	default:
		return false
	}
}

// hasGrantFor reports whether a single grant has both the permission and the scope.
func hasGrantFor(u *clusterpb.User, p Permission, inScope func(*clusterpb.Grant) bool) bool {
	return slices.ContainsFunc(u.GetGrants(), func(g *clusterpb.Grant) bool {
		return p.grantedBy(g.GetRole()) && inScope(g)
	})
}

func always(*clusterpb.Grant) bool { return true }

func unscoped(g *clusterpb.Grant) bool {
	return g.GetStack() == "" && g.GetNamePattern() == "" && len(g.GetLabels()) == 0
}

func covers(g *clusterpb.Grant, o Object) bool {
	if o.Kind == imageKind {
		return coversImage(g, o.Name)
	}
	for key, want := range g.GetLabels() {
		if value, ok := o.Labels[key]; !ok || value != want {
			return false
		}
	}
	if g.GetNamePattern() != "" && (o.Kind == stackKind || !matches(g.GetNamePattern(), o.Name)) {
		return false
	}
	scope := o.Labels[stack.Label]
	if scope == "" && o.Kind == volumeKind {
		scope = o.Labels[restrict.ScopeLabel]
	}
	return g.GetStack() == "" || matches(g.GetStack(), scope) && (!o.Unclaimed || strings.HasPrefix(o.Name, scope+"_"))
}

func matches(pattern, name string) bool {
	ok, _ := path.Match(pattern, name) // ValidateGrant allows only * as a special character
	return ok && name != ""
}
