package diskwatch

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/internal/host/diskspace"
)

func TestPressureNamesTheLargestUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var available, scans atomic.Int64
		w := New(Config{
			Dirs: []string{"/state"}, Log: slog.New(slog.DiscardHandler),
			Measure: func(string) (diskspace.Usage, error) {
				return diskspace.Usage{Size: gib, Available: available.Load()}, nil
			},
			LargestUser: func(context.Context, string) string {
				scans.Add(1)
				return "volume uploads (900MiB)"
			},
		})
		available.Store(500 * mib)
		go func() { _ = w.Run(t.Context()) }()
		for _, step := range []struct {
			available, scans int64
			want             string
		}{
			{500 * mib, 0, ""},
			{20 * mib, 1, "20MiB of 1GiB was free at the last scan, and the largest container, log or volume is volume uploads (900MiB)"},
			{10 * mib, 1, "20MiB of 1GiB"},
			{0, 2, "0B of 1GiB"},
			{500 * mib, 2, ""},
		} {
			available.Store(step.available)
			time.Sleep(time.Minute)
			err := w.Pressure(t.Context())
			if (err == nil) != (step.want == "") || err != nil && !strings.Contains(err.Error(), step.want) || scans.Load() != step.scans {
				t.Errorf("%+v: got %v after %d scans", step, err, scans.Load())
			}
		}
	})
}

func TestSlowScansLeaveTheDiskAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var measurements, scans atomic.Int64
		w := New(Config{
			Dirs: []string{"/state"}, Log: slog.New(slog.DiscardHandler),
			Measure: func(string) (diskspace.Usage, error) { // the disk fills again and again
				return diskspace.Usage{Size: gib, Available: measurements.Add(1) % 2 * mib}, nil
			},
			LargestUser: func(ctx context.Context, _ string) string {
				scans.Add(1)
				<-ctx.Done()
				return "the log of container web (1KiB)"
			},
		})
		go func() { _ = w.Run(t.Context()) }()
		time.Sleep(time.Hour - time.Second)
		if busy := time.Duration(scans.Load()) * scanTimeout; busy > time.Hour/10 {
			t.Errorf("scanned for %s in an hour", busy)
		}
		if err := w.Pressure(t.Context()); err == nil || strings.Contains(err.Error(), "largest") {
			t.Errorf("after an incomplete scan: got %v", err)
		}
	})
}
