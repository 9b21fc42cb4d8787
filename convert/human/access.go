package human

import (
	"cmp"
	"fmt"

	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Role summarizes the permissions that a role adds to the next lower role.
func Role(r clusterpb.Role) string {
	return map[clusterpb.Role]string{
		access.Viewer:   "reads specs, logs, statistics and events",
		access.Deployer: "also updates and execs into unprivileged services and manages their resources",
		access.Operator: "also drains and labels nodes, moves volumes and prunes",
		access.Admin:    "has full access, equivalent to root on every node",

		access.NetworkUser: "only connects the user's own services to shared networks",
	}[r]
}

// Change describes a changed field of an audit record: "task.image: nginx:1 -> nginx:2".
func Change(field, from, to string) string {
	if from == "" {
		return field + ": " + to
	}
	return fmt.Sprintf("%s: %s -> %s", field, from, cmp.Or(to, "(unset)"))
}
