// Package ownership maintains metadata.managedFields and implements server-side apply.
package ownership

import "github.com/muster/muster/cmd/helpers/internal/kube/kinds"

// Update records in obj.metadata.managedFields that manager owns the fields in which obj differs from live. It serves
// create, replace and the three patch types. Call it after kinds.Default and before kinds.Prepare.
//
// live is nil on creation; otherwise it has the version of obj. subresource is empty or "scale"; obj is the parent
// object in both cases.
func Update(live, obj kinds.Object, manager, subresource string) {}

// Apply merges an apply configuration in YAML or JSON into live, and returns a new object of r with defaults and
// managedFields. live is nil if the object does not exist; otherwise it is an object of r.
//
// The error is an API status: Conflict if another manager owns a changed field and force is not set, or BadRequest.
func Apply(r kinds.Resource, live kinds.Object, patch []byte, manager string, force bool) (kinds.Object, error) {
	return nil, nil
}
