package schedules

import (
	"math/rand/v2"
	"time"
)

// fork returns a separate source for code that draws a different number of values in each run. If that code drew from
// r, it would change all of r's later values.
func fork(r *rand.Rand) *rand.Rand { return rand.New(rand.NewPCG(r.Uint64(), 0)) }

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

// pickWhere picks a matching element, or any element if none matches.
func pickWhere[T any](r *rand.Rand, from []T, fits func(T) bool) T {
	order := r.Perm(len(from))
	for _, i := range order {
		if fits(from[i]) {
			return from[i]
		}
	}
	return from[order[0]]
}

func upTo(r *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(r.Int64N(int64(limit)))
}
