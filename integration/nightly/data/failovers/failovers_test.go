package failovers

import (
	"os"
	"testing"

	"github.com/muster/muster/integration/internal/soak"
)

// TestFence applies all faults, or those that MUSTER_HARM selects.
func TestFence(t *testing.T) { soak.Fence(t, os.Getenv("MUSTER_HARM")) }

func TestLeaseWithoutManagers(t *testing.T) { soak.LeaseWithoutManagers(t) }

func TestPlannedMoves(t *testing.T) { soak.PlannedMoves(t) }

func TestFenceDuringAnUpgrade(t *testing.T) { soak.FenceDuringAnUpgrade(t) }
