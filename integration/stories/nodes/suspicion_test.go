package nodes

import (
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/suspicion"
)

// TestShortSuspicions runs a few rows like those of TestSuspectedNode, with replicas that start sooner.
func TestShortSuspicions(t *testing.T) {
	t.Parallel()
	const startDelay = 12 * time.Second
	suspicion.Layout{Managers: 1, Victim: suspicion.Worker, StartDelay: startDelay}.Run(t,
		suspicion.Row{Fault: suspicion.LinkDown, Length: 5 * time.Second},
		suspicion.Row{Fault: suspicion.Frozen, Length: 20 * time.Second, Change: suspicion.Crash},
	)
	suspicion.Layout{Managers: 1, Victim: suspicion.Leader, StartDelay: startDelay}.Run(t,
		suspicion.Row{Fault: suspicion.LinkDown, Length: 8 * time.Second},
	)
}
