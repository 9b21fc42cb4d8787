package session

import (
	"errors"
	"slices"
)

// Role is what a session may do. Each role includes the lower ones.
type Role int

// The roles, lowest first.
const (
	// Viewer reads.
	Viewer Role = iota + 1
	// Operator also controls what exists, but cannot run code of their own.
	Operator
	// Admin does everything, which amounts to root on every node.
	Admin
)

// Roles returns the names of the roles, lowest first.
func Roles() []string { return []string{"viewer", "operator", "admin"} }

// ParseRole returns the role of a name.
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
