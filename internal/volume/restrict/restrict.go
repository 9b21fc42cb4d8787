// Package restrict has the labels that restrict access to a copy of a volume, without making it the property of a stack.
package restrict

const (
	// ScopeLabel names the stack whose users may access a volume that belongs to no stack.
	ScopeLabel = "muster.scope.stack"
	// AdminLabel restricts a volume and its backups to admins, whatever its value.
	AdminLabel = "muster.admin-only"
)

// IsAdminOnly reports whether a volume's labels include AdminLabel.
func IsAdminOnly(labels map[string]string) bool {
	_, set := labels[AdminLabel]
	return set
}
