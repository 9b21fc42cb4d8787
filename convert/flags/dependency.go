package flags

import (
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/dependency"
)

// Dependency is SERVICE[:CONDITION]. The condition is started by default, as in a
// compose file.
var Dependency = Kind[*clusterpb.Dependency]{"service", func(s string) (*clusterpb.Dependency, error) {
	name, _, _ := strings.Cut(s, ":")
	for _, c := range []clusterpb.Dependency_Condition{dependency.Started, dependency.Healthy, dependency.Completed} {
		if d := (&clusterpb.Dependency{Service: name, Condition: c}); s == name || s == dependency.Text(d) {
			return d, nil
		}
	}
	return nil, errorf("must be SERVICE, SERVICE:started, SERVICE:healthy or SERVICE:completed")
}}
