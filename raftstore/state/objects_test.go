package state

import (
	"reflect"
	"regexp"
	"testing"
)

// TestExportedTypesHideTheTables protects the compile time of the packages that import this one; see queries.
func TestExportedTypesHideTheTables(t *testing.T) {
	generic := regexp.MustCompile(`state\.(database|objects|table|tree)\b`)
	for _, exported := range []reflect.Type{reflect.TypeFor[State](), reflect.TypeFor[Users]()} {
		for field := range exported.Fields() {
			if generic.MatchString(field.Type.String()) {
				t.Errorf("%s.%s has the type %s", exported, field.Name, field.Type)
			}
		}
	}
}
