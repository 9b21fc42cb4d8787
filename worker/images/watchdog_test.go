package images

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/internal/image/registryhosts"
)

func TestOnlyTheEntireTransferStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		w := newWatchdog(registryhosts.DefaultStall, stop)
		w.watch()()
		time.Sleep(time.Hour) // simulate unpacking, which is not a stall
		defer w.watch()()     // simulate a layer download that receives no data
		for range 10 {
			done := w.watch()
			time.Sleep(registryhosts.DefaultStall - time.Second)
			done()
		}
		last := time.Now()
		if <-ctx.Done(); time.Since(last) != registryhosts.DefaultStall {
			t.Errorf("canceled %s after the last data", time.Since(last))
		}
	})
}
