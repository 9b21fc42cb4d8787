package install

import (
	"testing"

	"github.com/muster/muster/integration/internal/golden"
	"github.com/muster/muster/integration/releases"
)

func TestGolden(t *testing.T) {
	t.Parallel()
	golden.Check(t, releases.Newest(t))
}
