package handover

import (
	"testing"

	"github.com/muster/muster/integration/internal/soak"
)

func TestHandover(t *testing.T) { soak.Handover(t) }
