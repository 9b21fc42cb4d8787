package scenario

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Seeds returns n random seeds, or one under -short. If MUSTER_TEST_SEED is set, it returns only
// that seed.
func Seeds(t *testing.T, n int) (list []uint64) {
	t.Helper()
	if s, err := strconv.ParseUint(os.Getenv("MUSTER_TEST_SEED"), 10, 64); err == nil {
		return []uint64{s}
	}
	if testing.Short() {
		n = 1
	}
	for range n {
		list = append(list, rand.Uint64N(1_000_000))
	}
	return list
}

// Random returns a separate source for each part of a seeded test.
func Random(seed, part uint64) *rand.Rand {
	return rand.New(rand.NewPCG(seed, part))
}
