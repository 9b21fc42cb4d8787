package access

import (
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// The roles, lowest first. Each role includes the permissions of the lower roles.
const (
	Viewer   = clusterpb.Role_ROLE_VIEWER
	Deployer = clusterpb.Role_ROLE_DEPLOYER
	Operator = clusterpb.Role_ROLE_OPERATOR
	Admin    = clusterpb.Role_ROLE_ADMIN

	noRole = clusterpb.Role_ROLE_UNSPECIFIED
)

// NetworkUser is not part of the role hierarchy. It lets a user read networks and connect services to them. The user
// needs another grant whose scope covers those services.
const NetworkUser = clusterpb.Role_ROLE_NETWORK_USER

// maxGrant limits the length of a grant as [FormatGrant] formats it, in bytes.
const maxGrant = 512

// Roles returns the ordered roles, lowest first.
func Roles() []clusterpb.Role { return []clusterpb.Role{Viewer, Deployer, Operator, Admin} }

// AllRoles returns [Roles] and [NetworkUser].
func AllRoles() []clusterpb.Role { return append(Roles(), NetworkUser) }

// RoleName returns the user-facing name of a role.
func RoleName(r clusterpb.Role) string {
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(r.String(), "ROLE_"), "_", "-"))
}

// ParseRole is the inverse of [RoleName]. The error is an InvalidArgument.
func ParseRole(name string) (clusterpb.Role, error) {
	for _, r := range AllRoles() {
		if RoleName(r) == name {
			return r, nil
		}
	}
	return noRole, errtext.Invalidf("role %s: use viewer, deployer, operator or admin, or network-user", text.Quote(name))
}

// ParseGrant reads ROLE[,stack=PATTERN][,name=PATTERN][,label=KEY=VALUE]... The error is
// an InvalidArgument.
func ParseGrant(s string) (*clusterpb.Grant, error) {
	parts := strings.Split(s, ",")
	role, err := ParseRole(parts[0])
	if err != nil {
		return nil, err
	}
	g := &clusterpb.Grant{Role: role, Labels: make(map[string]string)}
	for _, part := range parts[1:] {
		field, value, _ := strings.Cut(part, "=")
		key, labelValue, _ := strings.Cut(value, "=")
		switch { // an empty value, such as an unset shell variable, must not widen the scope
		case field == "stack" && value != "" && g.GetStack() == "":
			g.Stack = value
		case field == "name" && value != "" && g.GetNamePattern() == "":
			g.NamePattern = value
		case field == "label" && labelValue != "" && g.GetLabels()[key] == "":
			g.Labels[key] = labelValue
		default:
			return nil, errtext.Invalidf("scope %s: use stack=PATTERN, name=PATTERN or label=KEY=VALUE, each once", text.Quote(part))
		}
	}
	return g, ValidateGrant(g)
}

// FormatGrant is the inverse of [ParseGrant].
func FormatGrant(g *clusterpb.Grant) string {
	parts := []string{RoleName(g.GetRole())}
	if g.GetStack() != "" {
		parts = append(parts, "stack="+g.GetStack())
	}
	if g.GetNamePattern() != "" {
		parts = append(parts, "name="+g.GetNamePattern())
	}
	for _, key := range slices.Sorted(maps.Keys(g.GetLabels())) {
		parts = append(parts, "label="+key+"="+g.GetLabels()[key])
	}
	return strings.Join(parts, ",")
}

// FormatGrants returns a user's grants, separated by spaces. A grant never contains a space.
func FormatGrants(u *clusterpb.User) string {
	var all []string
	for _, g := range u.GetGrants() {
		all = append(all, FormatGrant(g))
	}
	return strings.Join(all, " ")
}

// HasGrant reports whether one of the grants equals g.
func HasGrant(grants []*clusterpb.Grant, g *clusterpb.Grant) bool {
	return slices.ContainsFunc(grants, func(other *clusterpb.Grant) bool { return proto.Equal(other, g) })
}

// ValidateGrant returns InvalidArgument for a grant that cannot be stored.
func ValidateGrant(g *clusterpb.Grant) error {
	if _, err := ParseRole(RoleName(g.GetRole())); err != nil {
		return err
	}
	if g.GetRole() == Admin && !unscoped(g) {
		return errtext.Invalidf("the role admin cannot have a scope, since an admin could remove it: use operator or deployer")
	}
	if n := len(FormatGrant(g)); n > maxGrant {
		return errtext.Invalidf("role and scope are %d bytes long: at most %d are allowed", n, maxGrant)
	}
	if strings.Contains(g.GetNamePattern(), "/") {
		return validateImagePath(g)
	}
	for _, pattern := range []string{g.GetStack(), g.GetNamePattern()} {
		if pattern != "" && !isWord(pattern, "_.-*") {
			return errtext.Invalidf("pattern %s: use letters, digits and _.-, and * for any characters", text.Quote(pattern))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(g.GetLabels())) {
		if value := g.GetLabels()[key]; !isWord(key, "_.-/:@") || !isWord(value, "_.-/:@") {
			return errtext.Invalidf("label %s: use KEY=VALUE, both of letters, digits and _.-/:@", text.Quote(key+"="+value))
		}
	}
	return nil
}

// isWord reports whether s is non-empty and has only ASCII letters, digits and the given extra characters.
func isWord(s, extra string) bool {
	return s != "" && strings.Trim(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"+extra) == ""
}
