package fill

import (
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/proto/id"
)

func TestAdjacentIDs(t *testing.T) {
	rest := strings.Repeat("r", id.Length-counterLength)
	next := adjacentIDs(func() string { return "zzzy" + rest })
	for i, want := range append(slices.Repeat([]string{"zzzy"}, randomIDs), "zzzz", "0000", "0001") {
		if got := next(); got != want+rest {
			t.Errorf("ID %d is %s, want %s", i, got, want+rest)
		}
	}
}
