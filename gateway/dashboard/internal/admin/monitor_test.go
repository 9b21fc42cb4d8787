package admin

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
)

func TestMonitorChecksAgainAfterAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		var m Monitor
		r := &ui.Request{Log: slog.New(slog.NewTextHandler(&log, nil)), Allows: func(_, _ string) bool { return true }}
		for range 2 {
			m.Findings(t.Context(), r) // panics, because Conn is nil
			time.Sleep(recheckAfter)
		}
		synctest.Wait()
		if strings.Count(log.String(), "call panicked") != 2 {
			t.Errorf("want two panics in the log:\n%s", &log)
		}
	})
}
