package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// object is the interface common to all object kinds.
type object interface {
	GetId() string
	GetVersion() uint64
}

// key identifies an object before it has an ID.
type key struct {
	kind clusterpb.ObjectRef_Kind
	name string
}

func serviceKey(s *clusterpb.ServiceSpec) key { return key{stack.Service, s.GetName()} }
func networkKey(s *clusterpb.NetworkSpec) key { return key{stack.Network, s.GetName()} }
func volumeKey(s *clusterpb.VolumeSpec) key   { return key{stack.Volume, s.GetName()} }

func fileKey(s *clusterpb.FileSpec) key {
	if s.GetKind() == file.Config {
		return key{stack.Config, s.GetName()}
	}
	return key{stack.Secret, s.GetName()}
}

func (k key) String() string { return stack.Word(k.kind) + " " + k.name }

func (k key) compare(other key) int {
	return cmp.Or(cmp.Compare(k.kind, other.kind), cmp.Compare(k.name, other.name))
}

func (k key) ref(o object) *clusterpb.ObjectRef {
	return &clusterpb.ObjectRef{Kind: k.kind, Name: k.name, Id: o.GetId()}
}

// wrap prefixes a validation error with the object that it refers to.
func (k key) wrap(err error) error {
	// Add no prefix if the name is empty or unprintable, because the error is then about the name itself.
	printable := k.name != "" && text.Quote(k.name) == `"`+k.name+`"`
	if err == nil || !printable || strings.HasPrefix(err.Error(), k.String()) {
		return err
	}
	return fmt.Errorf("%s: %w", k, err)
}

// serviceError is the error of one service. err may be nil.
type serviceError struct {
	spec *clusterpb.ServiceSpec
	err  error
}

// joinErrors joins the errors of several services with semicolons, because a gRPC status has one line. The result has
// the kind and reason of the first error, and a [call.Part] for each error. The result is nil if all errors are nil.
func joinErrors(errs []serviceError) (joined error) {
	const most = 8 // keeps the message within the size limit of a status
	errs = slices.DeleteFunc(errs, func(e serviceError) bool { return e.err == nil })
	var parts []call.Part
	for i, e := range errs[:min(len(errs), most)] {
		err := serviceKey(e.spec).wrap(e.err)
		part := call.Part{Service: e.spec.GetName(), Reason: call.ReasonOf(err), Message: errtext.Line(err)}
		if i == 0 {
			joined, part.Message = err, err.Error()
		} else {
			joined = fmt.Errorf("%w; %s", joined, part.Message)
		}
		parts = append(parts, part)
	}
	if len(errs) > most {
		more := fmt.Sprintf("; and %d more services have errors", len(errs)-most)
		joined, parts[most-1].Message = fmt.Errorf("%w%s", joined, more), parts[most-1].Message+more
	}
	return call.WithParts(joined, parts)
}

// checkOwner rejects the declaration of an existing object that the stack does not own.
func checkOwner(k key, owner, declarer string) error {
	if owner == declarer {
		return nil
	}
	ownerText, remedy := "stack "+text.Quote(owner), "choose another name, or refer to it as external"
	if owner == "" {
		ownerText = "no stack"
	}
	if k.kind == stack.Service {
		remedy = fmt.Sprintf("choose another name, or transfer it with the label %s=%s", stack.Label, declarer)
	}
	return fmt.Errorf("%s already exists and belongs to %s: %s: %w", k, ownerText, remedy, errdefs.ErrAlreadyExists)
}

// checkVersions returns a conflict error if the request is based on objects that have since
// changed.
func checkVersions(st *state.State, basedOn []*controlpb.ObjectVersion) error {
	for _, seen := range basedOn {
		var live object
		k := key{seen.GetObject().GetKind(), seen.GetObject().GetName()}
		switch k.kind {
		case stack.Service:
			live, _ = st.ServiceByName(k.name)
		case stack.Network:
			live, _ = st.NetworkByName(k.name)
		case stack.Secret:
			live, _ = st.FileByName(file.Secret, k.name)
		case stack.Config:
			live, _ = st.FileByName(file.Config, k.name)
		case stack.Volume:
			live, _ = st.Volume(k.name)
		default:
			return fmt.Errorf("based on %s: the kind of object is required: %w", text.Quote(k.name), errdefs.ErrInvalidArgument)
		}
		if live.GetVersion() != seen.GetVersion() {
			return fmt.Errorf("%s %s is at version %d, not %d: it has changed since; plan again: %w",
				stack.Word(k.kind), text.Quote(k.name), live.GetVersion(), seen.GetVersion(), errdefs.ErrConflict)
		}
	}
	return nil
}
