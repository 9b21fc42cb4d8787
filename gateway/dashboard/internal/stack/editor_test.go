package stack

import (
	"context"
	"testing"
	"time"

	"github.com/containerd/errdefs"
)

func TestConcurrentLoadsAreLimited(t *testing.T) {
	if err := loads.Acquire(t.Context(), maxLoads); err != nil {
		t.Fatal(err)
	}
	defer loads.Release(maxLoads)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := translate(ctx, "s", "services: {web: {image: nginx}}", nil); !errdefs.IsUnavailable(err) {
		t.Errorf("got %v", err)
	}
}
