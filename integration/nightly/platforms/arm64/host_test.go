package arm64

import (
	"testing"

	"github.com/muster/muster/integration/internal/guest"
)

func TestARM64Host(t *testing.T) { guest.ARM64Host(t) }
