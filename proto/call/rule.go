package call

import (
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	callpb "github.com/muster/muster/proto/call/v1"
)

// Rule is what a method's proto file says of it.
type Rule struct {
	// Write methods change something that is kept.
	Write bool
	// Leader methods are answered by the manager that leads, whichever manager
	// is asked; Target methods by the node that the call names ([To]); others
	// by the node that is asked.
	Leader, Target bool
	// Stale methods are reads that any manager answers on request: see [AcceptStale].
	Stale bool
	// Stream methods send or receive any number of messages.
	Stream bool
	// Callers are those who may call it.
	Callers Callers
	// Permission is what a [Person] needs to call it (proto/access); empty if none may.
	Permission string
	// Audited methods have every call recorded in the audit log; others only refusals.
	// Unless its proto file says otherwise, a method is audited if it writes, or if people
	// can call it and its permission is for more than to look.
	Audited bool
}

// Lookup returns the rule of a method, written as gRPC does:
// "/control.v1.NodeService/GetNode". False when this program knows no such
// method, or its proto file does not say all of it; nobody may call it then.
func Lookup(fullMethod string) (Rule, bool) {
	method := Describe(fullMethod)
	if method == nil {
		return Rule{}, false
	}
	return ruleOf(method)
}

// Describe returns the method that gRPC calls so, or nil.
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
	answer, _ := proto.GetExtension(options, callpb.E_Answer).(callpb.Answer)
	callers, _ := proto.GetExtension(options, callpb.E_Callers).([]callpb.Caller)
	for _, c := range callers {
		r.Callers |= setOf(c)
	}
	r.Permission, _ = proto.GetExtension(options, callpb.E_Permission).(string)
	r.Write = effect == callpb.Effect_EFFECT_WRITE
	r.Leader, r.Target = answer == callpb.Answer_ANSWER_LEADER, answer == callpb.Answer_ANSWER_TARGET
	r.Stale, _ = proto.GetExtension(options, callpb.E_Stale).(bool)
	r.Stream = method.IsStreamingClient() || method.IsStreamingServer()
	r.Audited = r.Write || (r.Callers&Local != 0 || r.Permission != "") && !onlyLooks(r.Permission)
	if proto.HasExtension(options, callpb.E_Audited) {
		r.Audited, _ = proto.GetExtension(options, callpb.E_Audited).(bool)
	}
	known := effect != callpb.Effect_EFFECT_UNSPECIFIED && answer != callpb.Answer_ANSWER_UNSPECIFIED && r.Callers != 0
	return r, known
}

// onlyLooks reports whether a permission yields neither secrets nor the data of tasks.
func onlyLooks(permission string) bool {
	verb, _, _ := strings.Cut(permission, " ")
	return verb == "read" || verb == "logs" || verb == "resolve" || verb == "trace"
}
