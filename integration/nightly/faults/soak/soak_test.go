package soak

import (
	"testing"

	"github.com/muster/muster/integration/internal/soak"
)

func TestSoak(t *testing.T) { soak.Run(t) }

func TestProtection(t *testing.T) { soak.Protection(t) }
