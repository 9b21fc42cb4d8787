package upgrades

import (
	"os"
	"testing"

	"github.com/muster/muster/integration/internal/golden"
	"github.com/muster/muster/integration/releases"
)

// TestWriteGolden is a step of a release; see CONTRIBUTING.md.
func TestWriteGolden(t *testing.T) {
	if os.Getenv("MUSTER_WRITE_GOLDEN") != "1" {
		t.Skip("set MUSTER_WRITE_GOLDEN=1 to write the golden files of a new release")
	}
	golden.Write(t, releases.Newest(t))
}
