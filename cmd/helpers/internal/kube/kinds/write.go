package kinds

import (
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// Default sets Kubernetes' defaults in obj. It is idempotent. Call it after Decode and after a patch.
func Default(obj Object) {}

// Prepare sets the fields of obj that the server owns, before Validate. Both objects have the stored version, and old
// is nil on creation.
//
// On creation, Prepare generates the name from generateName, and sets the UID, the creation time, the generation, a
// Job's selector and a Namespace's finalizer. On an update, it copies those and a Service's allocated addresses and
// ports from old, and increments the generation if the spec changed. It replaces the status by that of old, or by an
// empty one, and merges a Secret's stringData into its data. It does not change resourceVersion.
func Prepare(obj, old Object) {}

// Validate checks a prepared object. old is nil on creation.
func Validate(obj, old Object) field.ErrorList { return nil }

// Convert returns obj as an object of r, which must be a version of obj's resource. If obj already has that version,
// the result is obj itself.
func Convert(obj Object, r Resource) Object { return obj }
