package event

import (
	"maps"
	"slices"
	"strings"

	"github.com/muster/muster/internal/text"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// MaxNotes is the maximum number of node events (notes) that a node may report in one call.
const MaxNotes = 100

// Size limits in bytes: for one string, and for all keys and values of one map.
const (
	maxText = 512
	maxMap  = 2 << 10
)

// Bound reduces each string in e to one line of limited length, because the strings come from users,
// nodes and tasks. It gives e new maps instead of modifying the existing ones.
func Bound(e *eventspb.Event) {
	truncateLines(&e.Action, &e.Id, &e.Name, &e.By, &e.Reason, &e.NodeName, &e.Image)
	e.Attributes, e.Labels = truncateMap(e.GetAttributes()), truncateMap(e.GetLabels())
}

// BoundNote is Bound for a note.
func BoundNote(n *eventspb.Note) {
	truncateLines(&n.Action, &n.Id, &n.Reason)
	n.Attributes = truncateMap(n.GetAttributes())
	if o := n.GetOrigin(); o != nil {
		truncateLines(&o.User, &o.NodeId)
	}
}

func truncateLines(texts ...*string) {
	for _, s := range texts {
		*s = line(*s)
	}
}

func line(s string) string { return strings.ReplaceAll(text.Clean(s, maxText), "\n", " ") }

// truncateMap keeps the entries that fit, in key order, so that all managers keep the same entries.
func truncateMap(m map[string]string) map[string]string {
	if len(m) == 0 {
		return nil
	}
	bounded, remaining := make(map[string]string), maxMap
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if k, v := line(key), line(m[key]); len(k)+len(v) <= remaining {
			bounded[k] = v
			remaining -= len(k) + len(v)
		}
	}
	return bounded
}
