package upgrades

import (
	"testing"

	"github.com/muster/muster/integration/internal/golden"
	"github.com/muster/muster/integration/releases"
)

func TestGoldenOfOlderReleases(t *testing.T) {
	t.Parallel()
	for _, release := range releases.Older(t) {
		t.Run(release.Name(), func(t *testing.T) { golden.Check(t, release) })
	}
}

// TestRecoveryFromBackupsOfReleases omits the first release, which had no backups. It is not parallel, because it needs
// the same addresses as TestGoldenOfOlderReleases.
func TestRecoveryFromBackupsOfReleases(t *testing.T) {
	for _, release := range releases.Numbered(t) {
		t.Run(release.Name(), func(t *testing.T) { golden.CheckRecovery(t, release) })
	}
}
