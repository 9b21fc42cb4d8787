// Package changelogs deploys releases of real applications as whole stacks, each next to a twin whose guards are off.
//
// The rows are model-labelled, and were chosen without knowledge of the guards. A row's source reports the change or the
// fault. The stack's shape, its settings and the durations, which are scaled down, are estimates of ordinary use. Do
// not adjust a row to suit a guard.
//
// The entry service of each stack has a published port and a route, and clients use both. MUSTER_WORKLOADS selects the
// rows whose names match a regular expression.
package changelogs

import (
	"slices"
	"testing"

	"github.com/muster/muster/integration/internal/twins"
)

func TestReleases(t *testing.T) { twins.CompareReleases(t, slices.Concat(badReleases, goodReleases)) }
