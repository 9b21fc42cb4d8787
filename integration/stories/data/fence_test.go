package data

import (
	"testing"

	"github.com/muster/muster/integration/internal/soak"
)

// TestShortFence cuts the database's node off. The old server must acknowledge no row after the new one has started.
func TestShortFence(t *testing.T) { soak.Fence(t, "during a partition on$") }
