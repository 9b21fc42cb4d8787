package event

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	eventspb "github.com/muster/muster/proto/events/v1"
)

// FuzzPosition checks that a valid position round-trips through FormatPosition.
func FuzzPosition(f *testing.F) {
	f.Add("12.3")
	f.Add("12")
	f.Fuzz(func(t *testing.T, s string) {
		v, err := ParsePosition(s)
		if err != nil {
			return
		}
		if again, err := ParsePosition(FormatPosition(v)); err != nil || !proto.Equal(again, v) {
			t.Errorf("%q parses to %v but round-trips to %v: %v", s, v, again, err)
		}
	})
}

// FuzzFilter checks that any accepted filter can be applied.
func FuzzFilter(f *testing.F) {
	f.Add("type=service label=a=b event=create")
	f.Fuzz(func(_ *testing.T, s string) {
		if filter, err := ParseFilter(strings.Fields(s)); err == nil {
			filter.Match(&eventspb.Event{})
		}
	})
}
