package task

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// TestHungDiskDoesNotBlockReport checks that a status is reported after a short delay even if the disk hangs.
// Once the disk recovers, the newest status is written last.
func TestHungDiskDoesNotBlockReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var newest *clusterpb.TaskStatus
		var onDisk []clusterpb.TaskState
		thaw := make(chan struct{})
		m := newStatusSaver(func(s *clusterpb.TaskStatus) error {
			<-thaw
			mu.Lock()
			defer mu.Unlock()
			onDisk = append(onDisk, s.GetState())
			return nil
		}, func() *clusterpb.TaskStatus {
			mu.Lock()
			defer mu.Unlock()
			return newest
		})
		for _, state := range []clusterpb.TaskState{lifecycle.Starting, lifecycle.Running, lifecycle.Failed} {
			mu.Lock()
			newest = &clusterpb.TaskStatus{State: state}
			mu.Unlock()
			start := time.Now()
			if err := m.saveNewest(); err == nil || time.Since(start) > saveTimeout {
				t.Errorf("%v after %s", err, time.Since(start))
			}
		}
		close(thaw)
		synctest.Wait()
		if n := len(onDisk); n != 2 || onDisk[1] != lifecycle.Failed {
			t.Errorf("saved states = %v", onDisk)
		}
		if err := m.saveNewest(); err != nil {
			t.Error(err)
		}
	})
}

func TestPreparationDoesNotWaitForTheDisk(t *testing.T) {
	for state, want := range map[clusterpb.TaskState]bool{
		lifecycle.Accepted: false, lifecycle.Preparing: false, lifecycle.Ready: true, lifecycle.Rejected: true,
	} {
		synctest.Test(t, func(t *testing.T) {
			status, saved := &clusterpb.TaskStatus{State: state}, false
			m := newStatusSaver(func(*clusterpb.TaskStatus) error {
				saved = true
				return nil
			}, func() *clusterpb.TaskStatus { return status })
			if err := m.saveNewest(); err != nil || saved != want {
				t.Errorf("%v: saved: %t, error: %v", state, saved, err)
			}
		})
	}
}
