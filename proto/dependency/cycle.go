package dependency

import (
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Cycle looks for a dependency chain that leads from s back to s. It returns the service names along the chain, with s
// at both ends, or nil if there is no such chain. byName looks up the other services.
func Cycle(s *clusterpb.ServiceSpec, byName func(string) (*clusterpb.Service, bool)) []string {
	seen := make(map[string]bool)
	var back func(from *clusterpb.ServiceSpec) []string
	back = func(from *clusterpb.ServiceSpec) []string {
		seen[from.GetName()] = true
		for _, d := range from.GetDependsOn() {
			if strings.EqualFold(d.GetService(), s.GetName()) {
				return []string{from.GetName(), s.GetName()}
			}
			if next, ok := byName(d.GetService()); ok && !seen[next.GetSpec().GetName()] {
				if rest := back(next.GetSpec()); rest != nil {
					return slices.Insert(rest, 0, from.GetName())
				}
			}
		}
		return nil
	}
	return back(s)
}
