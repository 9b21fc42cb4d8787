package audit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/muster/muster/internal/text"
	auditpb "github.com/muster/muster/proto/audit/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/image"
)

// maxFilters limits the number of filters, and thus the work per record that one reader can cause.
const maxFilters = 100

// FilterKeys lists the keys that ParseFilter accepts.
func FilterKeys() []string {
	return []string{"credential", "method", "node", "object", "result", "source", "user"}
}

// Filter selects records. The zero value selects all. For each key in the filter, a record must match at least one of
// the key's values. A gap record stands in for missing records, which might have matched the filter. A gap record
// therefore matches every key except "result" and "node", which are checked as usual.
type Filter struct {
	values map[string][]string
	// images has the full names of the objects that may be images.
	images []string
}

// ParseFilter reads at most 100 terms of the form KEY=VALUE. Its error is an InvalidArgument.
func ParseFilter(terms []string) (Filter, error) {
	if len(terms) > maxFilters {
		return Filter{}, fmt.Errorf("%d filters: at most %d are allowed: %w", len(terms), maxFilters, errdefs.ErrInvalidArgument)
	}
	f := Filter{values: make(map[string][]string)}
	for _, term := range terms {
		key, value, _ := strings.Cut(term, "=")
		switch {
		case value == "" || !slices.Contains(FilterKeys(), key):
			return Filter{}, fmt.Errorf("filter %s: must be KEY=VALUE with one of the keys %s: %w",
				text.Quote(term), strings.Join(FilterKeys(), ", "), errdefs.ErrInvalidArgument)
		case key == "result" && !slices.Contains(Results(), value):
			return Filter{}, fmt.Errorf("filter %s: result must be one of %s: %w", text.Quote(term), strings.Join(Results(), ", "), errdefs.ErrInvalidArgument)
		case key == "method" && !isMethod(value):
			return Filter{}, fmt.Errorf("filter %s: must be an API method name as shown in audit records, such as UpdateNode: %w", text.Quote(term), errdefs.ErrInvalidArgument)
		}
		f.values[key] = append(f.values[key], value)
		if ref, err := image.Parse(value); key == "object" && err == nil {
			f.images = append(f.images, ref.Name())
		}
	}
	return f, nil
}

// isMethod reports whether name is a method that a record can contain, ignoring case. A filter for
// an unknown method would match nothing and suggest that the action never happened.
func isMethod(name string) bool {
	found := strings.EqualFold(name, DockerAPI) || strings.EqualFold(name, Dashboard) || strings.EqualFold(name, KubeAPI)
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			methods := f.Services().Get(i).Methods()
			for j := range methods.Len() {
				found = found || strings.EqualFold(name, string(methods.Get(j).Name()))
			}
		}
		return !found
	})
	return found
}

// Match reports whether f selects r.
func (f Filter) Match(r *auditpb.Record) bool {
	for key, values := range f.values {
		found := slices.ContainsFunc(values, func(want string) bool { return matches(r, key, want) })
		if !found && (key != "object" || !f.listsImage(r)) {
			return false
		}
	}
	return true
}

// listsImage reports whether one of the filter's images is among the names of a request, such as those of a build.
func (f Filter) listsImage(r *auditpb.Record) bool {
	names := strings.Fields(strings.Trim(r.GetRequest()["names"], "[]"))
	return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(f.images, name) })
}

func matches(r *auditpb.Record, key, want string) bool {
	switch {
	case key == "result":
		return r.GetResult() == want
	case key == "node":
		return r.GetNode() == want
	case r.GetResult() == Gap && r.GetCall() == nil:
		return true
	}
	switch key {
	case "credential":
		return strings.HasPrefix(r.GetCall().GetCredential(), want)
	case "method":
		return strings.EqualFold(r.GetCall().GetMethod(), want)
	case "source":
		return r.GetCall().GetSource() == want
	case "user":
		return r.GetCall().GetUser() == want
	}
	return mentionsObject(r, want)
}

// mentionsObject reports whether a record mentions the wanted object. That is the case if the record lists the
// object or one of the object's tasks, or if the recorded request names the object.
func mentionsObject(r *auditpb.Record, want string) bool {
	for _, o := range r.GetObjects() {
		if event.Names(want, o.GetId(), o.GetName()) || want == o.GetType()+"/"+o.GetName() ||
			o.GetType() == event.Task && strings.HasPrefix(o.GetName(), strings.TrimPrefix(want, event.Service+"/")+".") {
			return true
		}
	}
	for _, value := range r.GetRequest() {
		if value == want {
			return true
		}
	}
	return false
}
