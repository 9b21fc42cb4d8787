package authz

import (
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/event"
)

// conceal keeps a denial from revealing the name of an object that the user may not read. The call may have reached
// that object through an ID, or as a side effect. Stacks, volumes and images have no ID, so their names are not
// concealed.
func (s *Scope) conceal(o access.Object, denial error) error {
	switch o.Kind {
	case event.Service, event.Network, event.Secret, event.Config:
		if denial != nil && !mayRead(s.user, o) {
			return concealedError{scope: s, name: o.Name, denial: denial}
		}
	}
	return denial
}

// concealedError builds its message on demand, because building the message reads every service, and many denials are
// discarded.
type concealedError struct {
	scope  *Scope
	name   string
	denial error
}

// Error keeps the name only if it is in the request, or if one of the user's services refers to the name.
func (e concealedError) Error() string {
	if mentions(e.scope.request, e.name) || (filter{e.scope}).knownWords()[e.name] {
		return e.denial.Error()
	}
	message := strings.ReplaceAll(e.denial.Error(), text.Quote(e.name), hidden)
	// The advice on how to share a network ends with the unquoted name. Hide the name there too.
	if grant, ok := strings.CutSuffix(message, ",name="+e.name); ok {
		return grant + ",name=NAME"
	}
	return message
}

func (concealedError) Unwrap() error { return errdefs.ErrPermissionDenied }

// mentions reports whether a string in a request equals name or has name as its first part, as in SERVICE.SLOT and
// SERVICE:CONTAINER.
func mentions(request proto.Message, name string) (found bool) {
	if request == nil {
		return false
	}
	_ = protorange.Range(request.ProtoReflect(), func(p protopath.Values) error { // the callback cannot fail
		value, _ := p.Index(-1).Value.Interface().(string)
		if rest, ok := strings.CutPrefix(value, name); ok && (rest == "" || rest[0] == '.' || rest[0] == ':') {
			found = true
		}
		return nil
	})
	return found
}
