package call

import (
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	callpb "github.com/muster/muster/proto/call/v1"
)

// Rule contains the options that a method declares in its proto file.
type Rule struct {
	// Write methods change persistent state.
	Write bool
	// Leader methods are served by the leader, whichever manager receives the call. Target methods
	// are served by the node that the call names ([To]). Other methods are served by the receiving
	// node.
	Leader, Target bool
	// Stale methods are reads that any manager may serve if the caller accepts a stale response. See [AcceptStale].
	Stale bool
	// Stream methods send or receive any number of messages.
	Stream bool
	// Callers are the allowed callers.
	Callers Callers
	// Permission is the permission that a [Person] needs (proto/access). If it is empty, no Person
	// may call the method.
	Permission string
	// Audited is set if every call is recorded in the audit log. For other methods only denials are recorded. By
	// default, all writes are audited. So are the reads that users or Local callers may call, unless the method has a
	// view-only Permission. The proto file can override the default.
	Audited bool
	// Probe methods are reads that clients make speculatively. For example, a client looks up a name among the
	// node's bridges before it tries the cluster's networks. If a user lacks the role for a probe method, the
	// denial is recorded only if the call has an [Intent].
	Probe bool
}

// Lookup returns the rule of a method, given its gRPC name: "/control.v1.NodeService/GetNode". It
// returns false if the method is unknown to this binary or its options are incomplete. Such a
// method must be denied to all callers.
func Lookup(fullMethod string) (Rule, bool) {
	cached, _ := rules.Load(fullMethod)
	if r, ok := cached.(Rule); ok {
		return r, true
	}
	method := Describe(fullMethod)
	if method == nil {
		return Rule{}, false
	}
	r, ok := ruleOf(method)
	if ok {
		rules.Store(fullMethod, r)
	}
	return r, ok
}

// rules caches the Rule of each known method, because every call needs its rule several times.
var rules sync.Map //nolint:gochecknoglobals // derived from the compiled descriptors

// Describe returns the descriptor for a full gRPC method name, or nil.
func Describe(fullMethod string) protoreflect.MethodDescriptor {
	service, name, ok := strings.Cut(strings.TrimPrefix(fullMethod, "/"), "/")
	if !ok {
		return nil
	}
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service))
	if err != nil {
		return nil
	}
	described, ok := d.(protoreflect.ServiceDescriptor)
	if !ok {
		return nil
	}
	return described.Methods().ByName(protoreflect.Name(name))
}

// ruleOf reads a method's options.
func ruleOf(method protoreflect.MethodDescriptor) (r Rule, ok bool) {
	options := method.Options()
	effect, _ := proto.GetExtension(options, callpb.E_Effect).(callpb.Effect)
	kind, _ := proto.GetExtension(options, callpb.E_Answer).(callpb.Answer)
	callers, _ := proto.GetExtension(options, callpb.E_Callers).([]callpb.Caller)
	for _, c := range callers {
		r.Callers |= callersFromProto(c)
	}
	r.Permission, _ = proto.GetExtension(options, callpb.E_Permission).(string)
	r.Write = effect == callpb.Effect_EFFECT_WRITE
	r.Leader, r.Target = kind == callpb.Answer_ANSWER_LEADER, kind == callpb.Answer_ANSWER_TARGET
	r.Stale, _ = proto.GetExtension(options, callpb.E_Stale).(bool)
	r.Stream = method.IsStreamingClient() || method.IsStreamingServer()
	r.Audited = r.Write || (r.Callers&Local != 0 || r.Permission != "") && !isViewOnly(r.Permission)
	if proto.HasExtension(options, callpb.E_Audited) {
		r.Audited, _ = proto.GetExtension(options, callpb.E_Audited).(bool)
	}
	r.Probe, _ = proto.GetExtension(options, callpb.E_Probe).(bool)
	known := effect != callpb.Effect_EFFECT_UNSPECIFIED && kind != callpb.Answer_ANSWER_UNSPECIFIED && r.Callers != 0
	return r, known
}

// isViewOnly reports whether a permission is read-only and exposes neither secrets nor the data of tasks.
func isViewOnly(permission string) bool {
	verb, _, _ := strings.Cut(permission, " ")
	return verb == "read" || verb == "logs" || verb == "resolve" || verb == "trace"
}
