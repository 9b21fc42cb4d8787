package samplelog

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/route/routestats"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

func TestCountsEachRequestOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r requests
		for i, step := range []struct {
			total, want uint64
			age         time.Duration // 0 if the proxy does not respond
			isComplete  bool
		}{
			{total: 100, age: time.Hour}, // the daemon has started, and the proxy has outlived it
			{total: 130, age: time.Hour, want: 30, isComplete: true},
			{total: 130, age: time.Hour, isComplete: true},
			{total: 150, age: time.Second, want: 150, isComplete: true}, // a new proxy
			{},
			{total: 190, age: time.Hour},
			{total: 195, age: time.Hour, want: 5, isComplete: true},
			{},
			{total: 7, age: time.Second, want: 7, isComplete: true},
		} {
			rows, isComplete := r.next(t.Context(), func(context.Context) ([]routestats.Total, error) {
				if step.age == 0 {
					return nil, errors.New("connection refused")
				}
				return []routestats.Total{{Host: "a.test", Age: step.age, Counts: &routestatspb.Counts{Requests: step.total}}}, nil
			})
			var got uint64
			if len(rows) > 0 {
				got = rows[0].values[requestsAt]
			}
			if i > 0 && (isComplete != step.isComplete || isComplete && got != step.want) {
				t.Errorf("reading %d: got %d and %t, want %+v", i, got, isComplete, step)
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestScansTakeAShareOfTheTime(t *testing.T) {
	const gib = 1 << 30
	last := lastScan{at: midnight, took: time.Second, used: 10 * gib}
	for _, tt := range []struct {
		after time.Duration
		used  int64
		want  bool
	}{
		{2 * time.Hour, 10*gib + 1<<20, false},
		{3 * time.Hour, 10 * gib, true},
		{time.Minute, 11 * gib, false},
		{2 * time.Minute, 11 * gib, true},
		{2 * time.Minute, 9 * gib, true},
	} {
		if got := last.isDue(midnight.Add(tt.after), tt.used, 100*gib); got != tt.want {
			t.Errorf("%+v: got %t", tt, got)
		}
	}
}

func TestStopsWritingBeforeTheDiskIsFull(t *testing.T) {
	r := &Recorder{To: New(t.TempDir()), Log: slog.New(slog.DiscardHandler)}
	r.write(t.Context(), webRecord(0, 1), diskspace.Usage{Size: 100 << 30, Available: 65 << 20})
	r.write(t.Context(), webRecord(1, 2), diskspace.Usage{Size: 100 << 30, Available: 63 << 20})
	expect(t, New(r.To.dir), 0, 2, "gap 1-2, 0:1")
}
