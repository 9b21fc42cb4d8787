package meshpatch

import (
	"errors"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/protocopy"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

var errMismatch = errors.New("a patch does not match this node's copy of the mesh")

// diff returns the elements of list that base does not contain, and the patch that restores the others. The patch is nil
// if there are no others. Keys only select the elements to compare, so a duplicate key costs bytes but is not an error.
func diff[E any](base, list []E, key func(E) string, equal func(a, b E) bool) (sent []E, patch *dispatchpb.ListPatch) {
	positions := indexByKey(base, key)
	var kept []*dispatchpb.KeptRange
	var open *dispatchpb.KeptRange // the range that contains the previous element
	for _, e := range list {
		switch i, found := positions[key(e)]; {
		case !found || !equal(base[i], e):
			sent = append(sent, e)
			open = nil
		case open != nil && open.GetEnd() == i:
			open.End++
		default:
			open = &dispatchpb.KeptRange{Start: i, End: i + 1, Position: uint32(len(sent))}
			kept = append(kept, open)
		}
	}
	if len(kept) == 0 {
		return sent, nil
	}
	return sent, &dispatchpb.ListPatch{BaseLength: uint32(len(base)), Kept: kept}
}

// expand is the inverse of diff. It replaces *list with the complete list.
func expand[E any](base []E, list *[]E, patch *dispatchpb.ListPatch) error {
	if patch == nil {
		return nil
	}
	if patch.GetBaseLength() != uint32(len(base)) {
		return errMismatch
	}
	sent := *list
	complete := make([]E, 0, len(base)+len(sent))
	var copied uint32 // the number of sent elements in complete
	for _, r := range patch.GetKept() {
		if !inBounds(sent, copied, r.GetPosition()) || !inBounds(base, r.GetStart(), r.GetEnd()) {
			return errMismatch
		}
		complete = append(complete, sent[copied:r.GetPosition()]...)
		complete = append(complete, base[r.GetStart():r.GetEnd()]...)
		copied = r.GetPosition()
	}
	*list = append(complete, sent[copied:]...)
	return nil
}

// diffNested is like diff, but also patches the inner list of each changed element.
func diffNested[E proto.Message, I any](
	base, list []E, key func(E) string, inner func(E) *[]I, diffInner func(base, list []I) ([]I, *dispatchpb.ListPatch),
) ([]E, *dispatchpb.ListPatch) {
	sent, patch := diff(base, list, key, equalMessages)
	positions := indexByKey(base, key)
	var nested []*dispatchpb.NestedPatch
	for i, e := range sent {
		if from, found := positions[key(e)]; found {
			n := &dispatchpb.NestedPatch{Index: uint32(i), BaseIndex: from}
			sent[i] = protocopy.Shallow(e)
			*inner(sent[i]), n.Patch = diffInner(*inner(base[from]), *inner(e))
			nested = append(nested, n)
		}
	}
	if len(nested) == 0 {
		return sent, patch
	}
	return sent, &dispatchpb.ListPatch{BaseLength: uint32(len(base)), Kept: patch.GetKept(), Nested: nested}
}

// expandNested is the inverse of diffNested.
func expandNested[E, I any](base []E, list *[]E, patch *dispatchpb.ListPatch, inner func(E) *[]I) error {
	sent := *list
	for _, n := range patch.GetNested() {
		if n.GetIndex() >= uint32(len(sent)) || n.GetBaseIndex() >= uint32(len(base)) {
			return errMismatch
		}
		if err := expand(*inner(base[n.GetBaseIndex()]), inner(sent[n.GetIndex()]), n.GetPatch()); err != nil {
			return err
		}
	}
	return expand(base, list, patch)
}

func indexByKey[E any](list []E, key func(E) string) map[string]uint32 {
	positions := make(map[string]uint32, len(list))
	for i, e := range list {
		positions[key(e)] = uint32(i)
	}
	return positions
}

func inBounds[E any](list []E, start, end uint32) bool {
	return start <= end && end <= uint32(len(list))
}

func equalMessages[M proto.Message](a, b M) bool { return proto.Equal(a, b) }
