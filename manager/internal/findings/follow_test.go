package findings

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestFollowSurveysAnIdleClusterOnceAMinute(t *testing.T) {
	runScene(t, func(t *testing.T, s *scene) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		lists := 0
		s.watcher.Follow(ctx, func(Snapshot) bool {
			lists++
			return false
		})
		synctest.Wait()
		const atStart = 10
		if s.surveys < 60 || s.surveys > 60+atStart || lists < 240 || lists > 240+atStart {
			t.Errorf("got %d surveys and %d lists in an hour", s.surveys, lists)
		}
	})
}
