package debian13

import (
	"testing"

	"github.com/muster/muster/integration/internal/guest"
)

func TestDebian13Host(t *testing.T) { guest.Debian13Host(t) }
