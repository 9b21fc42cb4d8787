package fill

import (
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/proto/id"
)

func TestAdjacentIDs(t *testing.T) {
	rest := strings.Repeat("r", id.Length-counterLength)
	next := adjacentIDs(func() string { return "00a00zy" + rest })
	for i, want := range append(slices.Repeat([]string{"00a00zy"}, randomIDs), "00a00zz", "00a0100", "00a0101") {
		if got := next(); got != want+rest {
			t.Errorf("ID %d is %s, want %s", i, got, want+rest)
		}
	}
}
