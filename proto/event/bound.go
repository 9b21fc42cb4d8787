package event

import (
	"maps"
	"slices"
	"strings"

	"github.com/muster/muster/internal/text"
	eventspb "github.com/muster/muster/proto/events/v1"
)

// MaxNotes is how many notes a node may report in one call.
const MaxNotes = 100

// Bounds in bytes: of one text, and of the keys and values of one map together.
const (
	maxText = 512
	maxMap  = 2 << 10
)

// Bound makes the texts of e, which come from users, nodes and tasks, single lines of
// bounded length. It replaces the maps of e and does not write to them.
func Bound(e *eventspb.Event) {
	boundLines(&e.Action, &e.Id, &e.Name, &e.By, &e.Reason, &e.NodeName, &e.Image)
	e.Attributes, e.Labels = boundMap(e.GetAttributes()), boundMap(e.GetLabels())
}

// BoundNote is Bound for a note.
func BoundNote(n *eventspb.Note) {
	boundLines(&n.Action, &n.Id, &n.Reason)
	n.Attributes = boundMap(n.GetAttributes())
	if o := n.GetOrigin(); o != nil {
		boundLines(&o.User, &o.NodeId)
	}
}

func boundLines(texts ...*string) {
	for _, s := range texts {
		*s = line(*s)
	}
}

func line(s string) string { return strings.ReplaceAll(text.Clean(s, maxText), "\n", " ") }

// boundMap takes the entries that fit in the order of their keys, so that all
// managers keep the same ones.
func boundMap(m map[string]string) map[string]string {
	if len(m) == 0 {
		return nil
	}
	bounded, room := make(map[string]string), maxMap
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if k, v := line(key), line(m[key]); len(k)+len(v) <= room {
			bounded[k] = v
			room -= len(k) + len(v)
		}
	}
	return bounded
}
