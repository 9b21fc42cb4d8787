package stacks

import (
	"testing"

	"github.com/muster/muster/integration/internal/stacks"
)

const (
	code   = stacks.Code
	db     = stacks.Database
	proxy  = stacks.Proxy
	shared = stacks.Shared
)

// TestStackReleases crosses the changes with the faults. The slowest rows come first.
func TestStackReleases(t *testing.T) {
	stacks.Run(t, 2, []stacks.Row{
		{Changes: code, Fails: stacks.APIOnLocalhost},
		{Changes: code | proxy, Fails: stacks.APIOnLocalhost, RollsBack: true},
		{Changes: code, Fails: stacks.APIReturns500, RollsBack: true},
		{Changes: code | db, Fails: stacks.APIReturns500, RollsBack: true, Scales: true},
		{Changes: code | proxy, Fails: stacks.APIReturns500, Scales: true},
		{Changes: code, Fails: stacks.APICrashes, Scales: true},
		{Changes: shared, Fails: stacks.APICrashes, RollsBack: true},
		{Changes: code, Fails: stacks.WorkerCrashes, RollsBack: true},
		{Changes: code | db, Fails: stacks.WorkerCrashes},

		{Changes: code, Fails: stacks.MigrationFails, Scales: true},
		{Changes: code | db, Fails: stacks.MigrationFails, RollsBack: true},
		{Changes: shared, Fails: stacks.MigrationFails, Scales: true},

		{Changes: code | db, Fails: stacks.DatabaseCrashes},
		{Changes: code | db, Fails: stacks.DatabaseCrashes, RollsBack: true},
		{Changes: db, Fails: stacks.DatabaseCrashes, RollsBack: true},

		{Changes: code, Meanwhile: stacks.DeployAtOnce},
		{Changes: code, Meanwhile: stacks.DeployDuringMigration},
		{Changes: code, Meanwhile: stacks.DeployDuringMigration, Fails: stacks.MigrationFails},
		{Changes: code, Meanwhile: stacks.FixDuringMigration, Fails: stacks.MigrationFails},
		{Changes: code, Meanwhile: stacks.DeployDuringRollout, RollsBack: true},

		{Changes: code},
		{Changes: code | db, RollsBack: true},
		{Changes: code | proxy, RollsBack: true},
		{Changes: db, RollsBack: true},
		{Changes: shared, RollsBack: true},
	})
}

// TestStackReleasesLoseTheLeader expects the same outcomes as with a healthy leader.
func TestStackReleasesLoseTheLeader(t *testing.T) {
	stacks.RunWithThreeManagers(t, []stacks.Row{
		{Changes: code | db, Meanwhile: stacks.LeaderCrashDuringMigration},
		{Changes: code, Meanwhile: stacks.LeaderCrashDuringRollout, Fails: stacks.APIReturns500, RollsBack: true},
		{Changes: code, Meanwhile: stacks.LeaderPowerCutDuringRollout, RollsBack: true},
	})
}
