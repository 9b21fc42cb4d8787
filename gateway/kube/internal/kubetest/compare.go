package kubetest

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// Equal compares two values. name identifies the case in a failure.
func Equal[T comparable](t *testing.T, name string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s:\n got %v\nwant %v", name, got, want)
	}
}

// EqualProto compares all fields of a message.
func EqualProto(t *testing.T, name string, got proto.Message, want string) {
	t.Helper()
	if expected := Merge(t, got.ProtoReflect().New().Interface(), want); !proto.Equal(got, expected) {
		t.Errorf("%s:\n got %v\nwant %v", name, got, expected)
	}
}

// Match checks that the JSON of a value has the wanted fields, and ignores its other fields. null stands for an absent
// field. A list must have exactly the wanted length.
func Match[T any](t *testing.T, name string, got T, want string) {
	t.Helper()
	data, err := json.Marshal(got)
	var actual, expected any
	Must(t, errors.Join(err, json.Unmarshal(data, &actual), json.Unmarshal(toJSON(t, want), &expected)))
	for _, line := range differences("", actual, expected) {
		t.Errorf("%s: %s", name, line)
	}
}

func differences(path string, got, want any) (lines []string) {
	switch want := want.(type) {
	case map[string]any:
		if got, ok := got.(map[string]any); ok {
			for key := range want {
				lines = append(lines, differences(path+"."+key, got[key], want[key])...)
			}
			return lines
		}
	case []any:
		if got, ok := got.([]any); ok && len(got) == len(want) {
			for i := range want {
				lines = append(lines, differences(fmt.Sprintf("%s[%d]", path, i), got[i], want[i])...)
			}
			return lines
		}
	default:
		if got == want {
			return nil
		}
	}
	return []string{fmt.Sprintf("%s is %v, want %v", path, got, want)}
}

// Findings compares errors and warnings with a list such as "name Required, ports[0] Duplicate, image Warning", in any
// order. The paths in the list omit the prefix, if they have it.
func Findings(t *testing.T, name, prefix string, errs field.ErrorList, warnings []string, want string) {
	t.Helper()
	got := sets.New[string]()
	add := func(path, kind string) { got.Insert(strings.TrimLeft(strings.TrimPrefix(path, prefix)+" "+kind, ". ")) }
	for _, err := range errs {
		add(err.Field, strings.TrimPrefix(string(err.Type), "FieldValue"))
	}
	for _, warning := range warnings {
		path, _, _ := strings.Cut(warning, ": ")
		add(path, "Warning")
	}
	if !got.Equal(sets.New(strings.Split(want, ", ")...).Delete("")) {
		t.Errorf("%.300s:\n got %s\nwant %s\n%v %q", name, strings.Join(sets.List(got), ", "), want, errs, warnings)
	}
}
