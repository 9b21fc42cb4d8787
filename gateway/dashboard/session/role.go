package session

import (
	"errors"
	"slices"
)

// Role is a session's permission level. Each role includes the lower roles.
type Role int

// The roles, lowest first.
const (
	// Viewer has read-only access.
	Viewer Role = iota + 1
	// Operator can also control existing objects, but cannot run arbitrary code.
	Operator
	// Admin has full access, which is equivalent to root on every node.
	Admin
)

// Roles returns the names of the roles, lowest first.
func Roles() []string { return []string{"viewer", "operator", "admin"} }

// ParseRole returns the role with the given name.
func ParseRole(name string) (Role, error) {
	i := slices.Index(Roles(), name)
	if i < 0 {
		return 0, errors.New("must be viewer, operator or admin")
	}
	return Viewer + Role(i), nil
}

// String returns the role's name.
func (r Role) String() string {
	if r < Viewer || r > Admin {
		return "none"
	}
	return Roles()[r-Viewer]
}
