package event

import (
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/label"
	"github.com/muster/muster/proto/stack"
)

const (
	// Scope is Docker's name for the cluster-wide scope. All events in the cluster's event log (the journal) have this
	// scope.
	Scope = "swarm"
	// ScopeLocal is the scope of the events that a node keeps about its own objects.
	ScopeLocal = "local"
	// container is the name for a task in Docker's filters.
	container = "container"
	// maxFilters limits the number of filters, and thus the work per event that one subscriber can cause.
	maxFilters = 100
	// minPrefix is the minimum length of an ID prefix. A shorter value is probably a name, and "db" must not match
	// every ID that starts with those two letters.
	minPrefix = 6
)

// FilterKeys lists the keys that ParseFilter accepts.
func FilterKeys() []string {
	return []string{"by", Config, container, "event", Image, "label", Network, Node, "scope", Secret, Service, Stack, Task, "type", Volume}
}

// Filter selects events; the zero value selects all but those of type [Audit]. As in Docker, an event must match at
// least one of the values given for each key. The label key is the exception: an event must match every label that is
// given.
type Filter struct{ values map[string][]string }

// ParseFilter reads at most 100 terms of the form KEY=VALUE. Its error is an
// InvalidArgument.
func ParseFilter(terms []string) (Filter, error) {
	if len(terms) > maxFilters {
		return Filter{}, fmt.Errorf("%d filters: at most %d are allowed: %w", len(terms), maxFilters, errdefs.ErrInvalidArgument)
	}
	f := Filter{values: make(map[string][]string)}
	for _, term := range terms {
		key, value, _ := strings.Cut(term, "=")
		if key == container {
			key = Task
		}
		if key == "type" && value == container {
			value = Task
		}
		if rule := filterTermProblem(key, value); rule != "" {
			return Filter{}, fmt.Errorf("filter %s: %s: %w", text.Quote(term), rule, errdefs.ErrInvalidArgument)
		}
		f.values[key] = append(f.values[key], value)
	}
	return f, nil
}

func filterTermProblem(key, value string) string {
	switch {
	case value == "" || !slices.Contains(FilterKeys(), key):
		return "must be KEY=VALUE with one of the keys " + strings.Join(FilterKeys(), ", ")
	case key == "type" && !slices.Contains(Types(), value):
		return "type must be one of " + strings.Join(Types(), ", ")
	case key == "scope" && value != Scope && value != ScopeLocal:
		return "scope must be swarm or local"
	}
	return ""
}

// Match reports whether f selects an event of the journal.
func (f Filter) Match(e *eventspb.Event) bool { return f.match(e, Scope) }

// MatchLocal reports whether f selects one of the node's own events.
func (f Filter) MatchLocal(e *eventspb.Event) bool { return f.match(e, ScopeLocal) }

func (f Filter) match(e *eventspb.Event, scope string) bool {
	if e.GetType() == Audit && f.values["type"] == nil {
		return false
	}
	for key, values := range f.values {
		matched := 0
		for _, value := range values {
			if key == "scope" && value == scope || matches(e, key, value) {
				matched++
			}
		}
		if matched == 0 || key == "label" && matched < len(values) {
			return false
		}
	}
	return true
}

func matches(e *eventspb.Event, key, want string) bool {
	if key == e.GetType() && Names(want, e.GetId(), e.GetName()) {
		return true
	}
	switch key {
	case "type":
		return e.GetType() == want
	case "event":
		return hasSegmentPrefix(e.GetAction(), want, ":")
	case "by":
		return hasSegmentPrefix(e.GetBy(), want, "@/")
	case "label":
		return label.Match(e.GetLabels(), want)
	case Image:
		name := e.GetImage()
		if e.GetType() == Image {
			name = e.GetName()
		}
		return hasSegmentPrefix(name, want, ":@")
	case Service:
		return Names(want, e.GetServiceId(), e.GetServiceName())
	case Stack:
		return e.GetLabels()[stack.Label] == want
	case Node:
		return Names(want, e.GetNodeId(), e.GetNodeName())
	case Task:
		return e.GetType() == Task && want == e.GetName()+"."+e.GetId()
	}
	return false
}

// Names reports whether the "want" argument is an object's name, its ID, or a prefix of the ID. A volume's ID is its
// name, and names never match by prefix.
func Names(want, objectID, name string) bool {
	return want == name || want == objectID || objectID != name && len(want) >= minPrefix && strings.HasPrefix(objectID, want)
}

// hasSegmentPrefix reports whether s equals the wanted text, or starts with that text followed by one of the
// separators.
func hasSegmentPrefix(s, want, separators string) bool {
	rest, ok := strings.CutPrefix(s, want)
	return ok && (rest == "" || strings.IndexByte(separators, rest[0]) >= 0)
}
