package install

import (
	"testing"

	"github.com/muster/muster/integration/internal/upgrade"
	"github.com/muster/muster/integration/releases"
)

func TestUpgradeFromThePreviousReleaseAndBack(t *testing.T) {
	t.Parallel()
	upgrade.AndRollBack(t, releases.Newest(t))
}
