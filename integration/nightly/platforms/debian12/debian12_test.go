package debian12

import (
	"testing"

	"github.com/muster/muster/integration/internal/guest"
)

func TestDebianHost(t *testing.T) { guest.DebianHost(t) }
