package spec

import (
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// maxDependencies is the maximum number of dependencies of a service.
const maxDependencies = 64

func validateDependencies(list []*clusterpb.Dependency) error {
	if len(list) > maxDependencies {
		return invalid("%d dependencies: at most %d", len(list), maxDependencies)
	}
	seen := make(map[string]bool)
	for _, d := range list {
		if err := validateName("dependency", d.GetService()); err != nil {
			return err
		}
		name := strings.ToLower(d.GetService())
		if seen[name] {
			return invalid("dependency %s is specified twice", d.GetService())
		}
		seen[name] = true
	}
	return nil
}
