package images

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"
)

func TestUploadsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := semaphore.NewWeighted(1)
		await := func(want time.Duration, failure error) func() {
			t.Helper()
			start, last := time.Now(), time.Now()
			release, err := awaitUpload(t.Context(), slots, func() error { last = time.Now(); return failure })
			if !errors.Is(err, failure) || time.Since(start) != want || time.Since(last) >= defaultStall/2 {
				t.Fatalf("waited %v, want %v; the last message is %v old: %v", time.Since(start), want, time.Since(last), err)
			}
			return release
		}
		time.AfterFunc(7*time.Second, await(0, nil))
		stuck := await(7*time.Second, nil)
		next := await(maxUploadTurn, nil)
		stuck() // must not free the slot of the next upload
		await(keepAlivePeriod, io.ErrClosedPipe)
		next()
		await(0, nil)()
	})
}
