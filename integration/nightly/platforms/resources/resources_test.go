package resources

import (
	"testing"

	"github.com/muster/muster/integration/internal/guest"
)

func TestDebianResources(t *testing.T) { guest.DebianResources(t) }
