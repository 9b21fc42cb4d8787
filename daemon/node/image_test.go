package node

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitImageDoesNotWaitOutsideACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		AwaitImage(t.Context(), new(Node), "docker.io/library/app:1", "sha256:0")
		if waited := time.Since(start); waited != 0 {
			t.Errorf("waited for %s", waited)
		}
	})
}
