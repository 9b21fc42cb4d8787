package tasklog

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestOneWarningPerIncident(t *testing.T) {
	dir := t.TempDir()
	countLost(dir, 5, "before this daemon started")
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var log strings.Builder
		done := make(chan struct{})
		go func() {
			defer close(done)
			WarnOfLoss(ctx, dir, slog.New(slog.NewTextHandler(&log, nil)))
		}()
		for _, pause := range []time.Duration{time.Minute, time.Minute, time.Minute, 2 * lossQuiet} {
			time.Sleep(pause)
			synctest.Wait()
			countLost(dir, 1, "no space left on device")
		}
		time.Sleep(time.Minute)
		cancel()
		<-done
		if got := log.String(); strings.Count(got, "\n") != 2 || strings.Count(got, `lines=1 err="no space left on device"`) != 2 {
			t.Errorf("want two warnings:\n%s", got)
		}
	})
	if lines, _ := Lost(dir); lines != 9 {
		t.Errorf("%d lines were lost, want 9", lines)
	}
}
