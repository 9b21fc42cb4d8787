package rented

import (
	"testing"

	"github.com/muster/muster/integration/internal/guest"
)

func TestRentedServer(t *testing.T) { guest.RentedServer(t) }
