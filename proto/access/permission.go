// Package access implements authorization: the permissions of each role, the objects that a scope
// covers, and the settings that reach beyond a container. It is pure, and it denies anything that
// it does not list.
package access

import (
	"maps"
	"slices"
	"strings"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Permission is a verb and a kind of object, such as "update service". Each method that users may call declares
// its required permission in its proto file.
type Permission string

// Permissions that code checks explicitly, in addition to those that methods declare.
const (
	ReadService   Permission = "read service"
	UpdateService Permission = "update service"
	ExecService   Permission = "exec service"
	ReadStack     Permission = "read stack"
	DeployStack   Permission = "deploy stack"
	ReadFile      Permission = "read file"
	UpdateFile    Permission = "update file"
	UseFile       Permission = "use file"
	ReadNetwork   Permission = "read network"
	CreateNetwork Permission = "create network"
	UseNetwork    Permission = "use network"
	ReadVolume    Permission = "read volume"
	UpdateVolume  Permission = "update volume"
	MoveVolume    Permission = "move volume"
	UseVolume     Permission = "use volume"
	ReadImage     Permission = "read image"
	WriteImage    Permission = "write image"
	ReadSystem    Permission = "read system"
	PruneSystem   Permission = "prune system"
	UpdateNode    Permission = "update node"
	RevokeSelf    Permission = "revoke self"
	ManageUser    Permission = "manage user"
	// ManageContainer covers all access to standalone containers and their networks.
	ManageContainer Permission = "manage container"
)

// scoping describes how scopes apply to a permission.
type scoping int

const (
	// perObject permissions apply to the objects in the scope of the grant.
	perObject scoping = iota + 1
	// anyScope permissions apply regardless of scope.
	anyScope
	// clusterWide permissions need a grant without a scope.
	clusterWide
)

// policy lists every permission with the lowest role that has it.
var policy = []struct { //nolint:gochecknoglobals // a constant
	role        clusterpb.Role
	scoping     scoping
	permissions []Permission
}{
	{noRole, anyScope, []Permission{"read self", RevokeSelf}},
	{Viewer, anyScope, []Permission{"read cluster", "read node", "read event"}},
	{Viewer, perObject, []Permission{ReadService, "logs service", ReadStack, ReadFile, ReadNetwork, ReadVolume, ReadImage}},
	{Viewer, clusterWide, []Permission{ReadSystem}},
	{Deployer, anyScope, []Permission{"resolve image"}},
	{Deployer, perObject, []Permission{
		"create service", UpdateService, "remove service", ExecService, DeployStack, "remove stack",
		"create file", UpdateFile, "remove file", UseFile,
		CreateNetwork, "remove network", UseNetwork,
		"create volume", UpdateVolume, "remove volume", UseVolume,
		WriteImage,
	}},
	{Deployer, clusterWide, []Permission{"trace network"}},
	{Operator, perObject, []Permission{MoveVolume}},
	{Operator, clusterWide, []Permission{UpdateNode, "operate cluster", PruneSystem}},
	// "manage image" is admin-only because it applies to every image name, regardless of scope. A user with this
	// permission could replace the image of a privileged service. ManageContainer is admin-only because a standalone
	// container can mount the host's files.
	{Admin, clusterWide, []Permission{"manage cluster", "remove node", "manage image", ManageContainer, ManageUser, "read audit"}},
}

// rule returns the permission's policy entry. The scoping is 0 for an unknown permission.
func (p Permission) rule() (clusterpb.Role, scoping) {
	for _, line := range policy {
		if slices.Contains(line.permissions, p) {
			return line.role, line.scoping
		}
	}
	return Admin, 0
}

// Role returns the lowest role that has the permission.
func (p Permission) Role() clusterpb.Role {
	role, _ := p.rule()
	return role
}

// grantedBy reports whether a role has the permission.
func (p Permission) grantedBy(role clusterpb.Role) bool {
	lowest := p.Role()
	if role == NetworkUser {
		return lowest == noRole || p == ReadNetwork || p == UseNetwork
	}
	return lowest <= role && role <= Admin
}

// PerObject reports whether the permission applies only to the objects in a scope.
func (p Permission) PerObject() bool {
	_, r := p.rule()
	return r == perObject
}

// Verb returns the first word.
func (p Permission) Verb() string {
	verb, _, _ := strings.Cut(string(p), " ")
	return verb
}

// Kinds returns the user-facing object kinds of the permission. "file" expands to secret and
// config.
func (p Permission) Kinds() []string {
	if _, kind, _ := strings.Cut(string(p), " "); kind != "file" {
		return []string{kind}
	}
	return []string{"secret", "config"}
}

// Verbs returns the verbs allowed to an unscoped role, by object kind.
func Verbs(role clusterpb.Role) map[string][]string {
	return verbsOf(func(p Permission) bool { return p.grantedBy(role) })
}

// UnscopedVerbs returns the subset of [Verbs] that is available only through an unscoped grant.
func UnscopedVerbs(role clusterpb.Role) map[string][]string {
	return verbsOf(func(p Permission) bool {
		_, r := p.rule()
		return r == clusterWide && role != Admin && p.grantedBy(role)
	})
}

func verbsOf(selected func(Permission) bool) map[string][]string {
	verbs := make(map[string][]string)
	for _, line := range policy {
		for _, p := range line.permissions {
			for _, kind := range p.Kinds() {
				if selected(p) {
					verbs[kind] = append(verbs[kind], p.Verb())
				}
			}
		}
	}
	return verbs
}

// ParsePermission returns the permission for a user-facing verb and kind. The error is an
// InvalidArgument.
func ParsePermission(verb, kind string) (Permission, error) {
	for _, line := range policy {
		for _, p := range line.permissions {
			if p.Verb() == verb && slices.Contains(p.Kinds(), kind) {
				return p, nil
			}
		}
	}
	all := Verbs(Admin)
	if verbs, ok := all[kind]; ok {
		return "", errtext.Invalidf("verb %s: for kind %s, use one of %s", text.Quote(verb), kind, strings.Join(verbs, ", "))
	}
	return "", errtext.Invalidf("object kind %s: use one of %s", text.Quote(kind), strings.Join(slices.Sorted(maps.Keys(all)), ", "))
}
