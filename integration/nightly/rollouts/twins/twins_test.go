package twins

import (
	"testing"

	"github.com/muster/muster/integration/healthy"
	"github.com/muster/muster/integration/internal/twins"
)

func TestHealthyWorkloads(t *testing.T) { twins.Compare(t, healthy.Workloads()) }

func TestChanges(t *testing.T) { twins.CompareChanges(t) }
