package workloads

import (
	"testing"

	"github.com/muster/muster/integration/internal/twins"
)

func TestQuietWorkloads(t *testing.T) { twins.RunQuietly(t) }
