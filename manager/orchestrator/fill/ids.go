package fill

import (
	"fmt"
	"strconv"

	"github.com/muster/muster/proto/id"
)

const (
	// randomIDs is the number of a plan's tasks whose IDs are fully random, so that users can distinguish them by their
	// first characters.
	randomIDs = 32
	// counterLength is the length of the shortest ID prefix that commands accept. Such prefixes stay usable.
	counterLength = 4
	counterBase   = 36
	counterRange  = counterBase * counterBase * counterBase * counterBase
)

// adjacentIDs returns the ID generator for one plan. After randomIDs calls, the IDs start with consecutive numbers. The
// tasks of a large plan are then close together in the state's trees. These tasks change together while they start, so
// each log entry reads and copies far fewer tree nodes.
func adjacentIDs(random func() string) func() string {
	var calls, counter uint64
	return func() string {
		next := random()
		if !id.Valid(next) {
			return next
		}
		if calls++; calls <= randomIDs {
			counter, _ = strconv.ParseUint(next[:counterLength], counterBase, 64) // cannot fail for a valid ID
			return next
		}
		counter = (counter + 1) % counterRange
		return fmt.Sprintf("%0*s%s", counterLength, strconv.FormatUint(counter, counterBase), next[counterLength:])
	}
}
