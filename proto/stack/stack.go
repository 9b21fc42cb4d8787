// Package stack contains the stack rules shared by managers and clients: object ownership, valid
// names and revision history.
package stack

import (
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Label is Docker's label for the name of the stack that owns an object.
const Label = "com.docker.stack.namespace"

// The kinds of objects in a stack.
const (
	Network = clusterpb.ObjectRef_KIND_NETWORK
	Secret  = clusterpb.ObjectRef_KIND_SECRET
	Config  = clusterpb.ObjectRef_KIND_CONFIG
	Volume  = clusterpb.ObjectRef_KIND_VOLUME
	Service = clusterpb.ObjectRef_KIND_SERVICE

	Balancer = clusterpb.ObjectRef_KIND_BALANCER
)

// The actions that can be applied to an object.
const (
	Keep   = clusterpb.ObjectChange_ACTION_KEEP
	Create = clusterpb.ObjectChange_ACTION_CREATE
	Change = clusterpb.ObjectChange_ACTION_CHANGE
	Remove = clusterpb.ObjectChange_ACTION_REMOVE
	Orphan = clusterpb.ObjectChange_ACTION_ORPHAN
)

// maxName leaves room for an underscore and at least one more character within the 63 bytes of a service's name.
const maxName = 61

var validName = lazyregexp.New(`^[a-zA-Z0-9][-_a-zA-Z0-9]*$`)

// ValidateName returns InvalidArgument if name is not a valid prefix for a service name.
func ValidateName(name string) error {
	if len(name) > maxName || !validName.MatchString(name) {
		return fmt.Errorf("stack name %s: use 1 to %d letters, digits, hyphens and underscores, starting with a letter or digit: %w",
			text.Quote(name), maxName, errdefs.ErrInvalidArgument)
	}
	return nil
}

// Of returns the name of the stack that owns the object with that spec, or "" if the object belongs to no stack.
func Of(spec interface{ GetLabels() map[string]string }) string { return spec.GetLabels()[Label] }

// Word returns the display name of a kind, such as "service".
func Word(kind clusterpb.ObjectRef_Kind) string {
	return strings.ToLower(strings.TrimPrefix(kind.String(), "KIND_"))
}

// Name returns the display name of an object, such as "service shop_web".
func Name(ref *clusterpb.ObjectRef) string { return Word(ref.GetKind()) + " " + ref.GetName() }

// Contains reports whether refs contains the object with the given kind and ID.
func Contains(refs []*clusterpb.ObjectRef, kind clusterpb.ObjectRef_Kind, id string) bool {
	return slices.ContainsFunc(refs, func(ref *clusterpb.ObjectRef) bool { return ref.GetKind() == kind && ref.GetId() == id })
}

// MaxObjects is the maximum number of objects that a stack may declare.
const MaxObjects = 1000

// Len counts the objects of a set.
func Len(set *clusterpb.ObjectSet) int {
	return len(set.GetServices()) + len(set.GetNetworks()) + len(set.GetFiles()) + len(set.GetVolumes())
}
