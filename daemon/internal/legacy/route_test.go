package legacy

import (
	"iter"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/muster/muster/proto/call"
)

// oldMethods yields the methods of the old release, named as in gRPC.
func oldMethods() iter.Seq[string] {
	return func(yield func(string) bool) {
		for file := range schema().RangeFiles {
			for i := range file.Services().Len() {
				service := file.Services().Get(i)
				for j := range service.Methods().Len() {
					if !yield("/" + string(service.FullName()) + "/" + string(service.Methods().Get(j).Name())) {
						return
					}
				}
			}
		}
	}
}

func parseOld(name protoreflect.FullName, text string) *dynamicpb.Message {
	m := newOld(name)
	if err := prototext.Unmarshal([]byte(text), m); err != nil {
		panic(err)
	}
	return m
}

func encodeOld(name protoreflect.FullName, text string) []byte {
	return must(proto.Marshal(parseOld(name, text)))
}

// OldCall returns a request and an empty response for a method of the old ControlService. The request
// is parsed from text format.
func OldCall(method, text string) (request, response *dynamicpb.Message) {
	return parseOld(protoreflect.FullName("control.v1."+method+"Request"), text), newOld(protoreflect.FullName("control.v1." + method + "Response"))
}

// Get exports get for the external tests.
var Get = get

func TestEveryOldMethodIsServed(t *testing.T) {
	routed := 0
	for method := range oldMethods() {
		if _, ok := routeOf(method); ok {
			routed++
		} else if call.Describe(method) == nil {
			t.Errorf("%s is not served", method)
		}
	}
	if routed != 23 {
		t.Errorf("%d methods are translated", routed)
	}
	for method := range strings.FieldsSeq("/control.v1.ControlService/ExplainService /control.v1.ControlService/ /node.v1.LocalService/TagImage /x") {
		if _, ok := routeOf(method); ok {
			t.Errorf("%s is served, but the old release does not have it", method)
		}
	}
}
