package apt

import (
	"testing"

	"github.com/muster/muster/integration/internal/guest"
)

func TestDebianRepository(t *testing.T) { guest.DebianRepository(t) }
