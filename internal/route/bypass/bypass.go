// Package bypass determines whether a published port defeats the login or the allow list of a route.
package bypass

import (
	"slices"

	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Restriction returns "login" or "allow list" if clients can avoid that restriction of r through a published port that
// leads to the same tasks, and otherwise "". allow is the port's own allow list.
func Restriction(r *clusterpb.Route, allow []string) string {
	switch {
	case r.GetRedirectTo() != "" || restricts(allow):
	case routeopt.Authenticates(r):
		return "login"
	case restricts(r.GetAllow()):
		return "allow list"
	}
	return ""
}

// restricts reports whether an allow list excludes some clients of each address family.
func restricts(allow []string) bool {
	return len(allow) > 0 && !slices.Contains(allow, "0.0.0.0/0") && !slices.Contains(allow, "::/0")
}
