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
