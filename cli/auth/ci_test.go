package auth

import (
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/api/trust"
	"github.com/muster/muster/proto/call"
)

var errUsed = call.WithReason(errdefs.ErrUnauthenticated, trust.ReasonUsed)

// tokenOfTheSecond is Forgejo's runner.
func tokenOfTheSecond() (string, error) { return strconv.FormatInt(time.Now().Unix(), 10), nil }

func TestMatrixJobsTakeTurns(t *testing.T) {
	for jobs, limit := range map[int]time.Duration{20: time.Minute, 256: turnTimeout} {
		synctest.Test(t, func(t *testing.T) {
			var used sync.Map
			useOnce := func(idToken string) error {
				if _, isUsed := used.LoadOrStore(idToken, true); isUsed {
					return errUsed
				}
				return nil
			}
			start := time.Now()
			var running sync.WaitGroup
			for range jobs {
				running.Go(func() {
					if err := withUnusedToken(t.Context(), true, tokenOfTheSecond, useOnce); err != nil {
						t.Error(err)
					}
				})
			}
			running.Wait()
			if took := time.Since(start); took > limit {
				t.Errorf("%d jobs took %s", jobs, took)
			}
		})
	}
}

func TestOnlyANewTokenIsTriedAgain(t *testing.T) {
	for name, test := range map[string]struct {
		isRenewable bool
		find        func() (string, error)
		err         error
		attempts    int
	}{
		"a token from a file":             {false, tokenOfTheSecond, errUsed, 1},
		"no trust matches":                {true, tokenOfTheSecond, errdefs.ErrUnauthenticated, 1},
		"the runner repeats its response": {true, func() (string, error) { return "same", nil }, errUsed, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			attempts := 0
			err := withUnusedToken(t.Context(), test.isRenewable, test.find, func(string) error {
				attempts++
				return test.err
			})
			if !errdefs.IsUnauthorized(err) || attempts != test.attempts {
				t.Errorf("%s: %v after %d attempts", name, err, attempts)
			}
		})
	}
}
