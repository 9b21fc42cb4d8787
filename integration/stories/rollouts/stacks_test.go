package rollouts

import (
	"testing"

	"github.com/muster/muster/integration/internal/stacks"
)

// TestShortStackReleases checks a good release that also replaces the database, and a release whose migration fails.
func TestShortStackReleases(t *testing.T) {
	t.Parallel()
	stacks.Run(t, 1, []stacks.Row{
		{Changes: stacks.Code | stacks.Database, RollsBack: true},
		{Changes: stacks.Code, Fails: stacks.MigrationFails, Scales: true},
	})
}
