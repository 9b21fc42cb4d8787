package ssh

import (
	"testing"

	"github.com/muster/muster/integration/internal/guest"
)

func TestDebianHostOverSSH(t *testing.T) { guest.DebianHostOverSSH(t) }
