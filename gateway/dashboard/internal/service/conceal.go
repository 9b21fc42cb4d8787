package service

import (
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
)

// conceal hides the free text in a spec that often contains passwords: commands, health check requests, the headers
// and authentication URLs of routes, and the values of labels and options.
func conceal(m protoreflect.Message) {
	placeholder := protoreflect.ValueOfString(ui.Hidden)
	m.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		switch name := field.Name(); {
		case field.IsMap():
			if field.MapValue().Kind() == protoreflect.StringKind {
				value.Map().Range(func(key protoreflect.MapKey, _ protoreflect.Value) bool {
					value.Map().Set(key, placeholder)
					return true
				})
			}
		case field.Message() != nil && field.IsList():
			for i := range value.List().Len() {
				conceal(value.List().Get(i).Message())
			}
		case field.Message() != nil:
			conceal(value.Message())
		case field.IsList() && (name == "command" || name == "args" || name == "test" || name == "headers" || name == "request_headers" || name == "response_headers"):
			value.List().Truncate(0)
			value.List().Append(placeholder)
		case field.Kind() == protoreflect.StringKind && (name == "http" || name == "forward_auth"):
			m.Set(field, placeholder)
		}
		return true
	})
}
