package resource

import (
	"testing"

	"google.golang.org/protobuf/proto"
)

// FuzzParse checks that a valid resource round-trips through Format.
func FuzzParse(f *testing.F) {
	f.Add("gpu=2")
	f.Add("gpu=UUID1")
	f.Fuzz(func(t *testing.T, s string) {
		v, err := Parse(s)
		if err != nil {
			return
		}
		if again, err := Parse(Format(v)); err != nil || !proto.Equal(again, v) {
			t.Errorf("%q parses to %v but round-trips to %v: %v", s, v, again, err)
		}
	})
}
