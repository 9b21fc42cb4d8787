package windows

import (
	"testing"

	"github.com/muster/muster/integration/internal/guest"
)

func TestWindowsClient(t *testing.T) { guest.WindowsClient(t) }
