package rollouts

import (
	"slices"
	"testing"

	"github.com/muster/muster/integration/healthy"
	"github.com/muster/muster/integration/internal/twins"
)

// TestShortHealthyWorkloads checks that the guards harm none of the workloads that are most likely to mislead them.
func TestShortHealthyWorkloads(t *testing.T) {
	twins.Compare(t, slices.DeleteFunc(healthy.Workloads(), func(w healthy.Workload) bool { return !w.Short }))
}
