package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
)

// normalize returns a sorted copy of a set in which each object has the owner's label. It runs the
// validation that does not depend on the cluster state.
func normalize(owner string, set *clusterpb.ObjectSet) (*clusterpb.ObjectSet, error) {
	if err := stack.ValidateName(owner); err != nil {
		return nil, err
	}
	if n := stack.Len(set); n == 0 || n > stack.MaxObjects {
		return nil, fmt.Errorf("stack %s declares %d objects: declare 1 to %d: %w", owner, n, stack.MaxObjects, errdefs.ErrInvalidArgument)
	}
	return labelSet(owner, set)
}

// labelSet is like normalize, but does not check the stack's name and size.
func labelSet(owner string, set *clusterpb.ObjectSet) (*clusterpb.ObjectSet, error) {
	set = proto.CloneOf(set)
	sortSet(set)
	seen := make(map[key]bool)
	claim := func(k key, labels *map[string]string) error {
		if other, ok := (*labels)[stack.Label]; ok && other != owner {
			return fmt.Errorf("%s: label %s is %s, but must name its stack, %s: %w", k, stack.Label, text.Quote(other), owner, errdefs.ErrInvalidArgument)
		}
		if seen[k] {
			return fmt.Errorf("%s is declared twice: %w", k, errdefs.ErrInvalidArgument)
		}
		if *labels == nil {
			*labels = make(map[string]string)
		}
		seen[k], (*labels)[stack.Label] = true, owner
		return nil
	}
	return set, cmp.Or(
		each(set.GetNetworks(), func(n *clusterpb.NetworkSpec) error {
			if err := spec.ValidateNetwork(n); err != nil {
				return networkKey(n).wrap(err)
			}
			return claim(networkKey(n), &n.Labels)
		}),
		each(set.GetFiles(), func(f *clusterpb.DeclaredFile) error {
			if err := spec.ValidateFile(f.GetSpec(), f.GetContent()); err != nil {
				return fileKey(f.GetSpec()).wrap(err)
			}
			return claim(fileKey(f.GetSpec()), &f.Spec.Labels)
		}),
		each(set.GetVolumes(), func(v *clusterpb.DeclaredVolume) error {
			if err := cmp.Or(spec.ValidateVolume(v.GetSpec()), spec.ValidateVolumePolicy(v.GetSpec(), v.GetPolicy())); err != nil {
				return volumeKey(v.GetSpec()).wrap(err)
			}
			return claim(volumeKey(v.GetSpec()), &v.Spec.Labels)
		}),
		each(set.GetServices(), func(s *clusterpb.DeclaredService) error {
			if err := spec.ValidateService(s.GetSpec()); err != nil {
				return serviceKey(s.GetSpec()).wrap(err)
			}
			return claim(serviceKey(s.GetSpec()), &s.Spec.Labels)
		}),
	)
}

func sortSet(set *clusterpb.ObjectSet) {
	slices.SortFunc(set.GetNetworks(), func(a, b *clusterpb.NetworkSpec) int { return networkKey(a).compare(networkKey(b)) })
	sortBy(set.GetFiles(), fileKey)
	sortBy(set.GetVolumes(), volumeKey)
	sortBy(set.GetServices(), serviceKey)
}

func sortBy[S any, D interface{ GetSpec() S }](all []D, keyOf func(S) key) {
	slices.SortFunc(all, func(a, b D) int { return keyOf(a.GetSpec()).compare(keyOf(b.GetSpec())) })
}

// find returns the declaration with that key in a sorted list, or nil.
func find[S any, D interface{ GetSpec() S }](all []D, keyOf func(S) key, k key) (found D) {
	if i, ok := slices.BinarySearchFunc(all, k, func(d D, k key) int { return keyOf(d.GetSpec()).compare(k) }); ok {
		return all[i]
	}
	return found
}

// fixedFirst moves the items that request specific addresses to the front, so that those addresses
// are not allocated to other items first.
func fixedFirst[T any](all []T, isFixed func(T) bool) []T {
	var fixed, others []T
	for _, v := range all {
		if isFixed(v) {
			fixed = append(fixed, v)
		} else {
			others = append(others, v)
		}
	}
	return append(fixed, others...)
}
