// Package capture copies a group of volumes at one instant: in live passes, and in a last pass while their writers are
// frozen. See worker/volumes/DESIGN.md.
package capture

import (
	"context"
	"fmt"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/worker/volumes/internal/mirror"
)

const (
	// DefaultMaxPause limits the freeze if no user has set a limit.
	DefaultMaxPause = 30 * time.Second
	// Passes over live volumes are repeated up to maxPasses times, until one takes less than shortPass.
	maxPasses = 6
	shortPass = 50 * time.Millisecond
)

// Capture is a copy of volumes at one instant.
type Capture struct {
	ID          string
	At          time.Time
	Pause       time.Duration
	Consistency clusterpb.Consistency
	// Release must be called once, after the last use of the copies.
	Release func()

	// Copies and Stats are by volume. The caller adds the copies, and Finish sets the statistics.
	Copies map[string]*mirror.Mirror
	Stats  map[string]mirror.Stats
}

// New returns a capture without volumes.
func New() *Capture {
	return &Capture{ID: id.New(), Copies: make(map[string]*mirror.Mirror), Stats: make(map[string]mirror.Stats)}
}

// Dir returns the directory with the content of a volume.
func (c *Capture) Dir(name string) string { return c.Copies[name].Target }

// CatchUp copies the live volumes for as long as each pass is clearly shorter than the previous one.
func (c *Capture) CatchUp(ctx context.Context) error {
	var previous time.Duration
	for i := range maxPasses {
		start := time.Now()
		for name, m := range c.Copies {
			if err := m.CatchUp(ctx); err != nil {
				return fmt.Errorf("volume %s: %w", name, err)
			}
		}
		took := time.Since(start)
		if took < shortPass || i > 0 && took > previous*3/4 {
			break
		}
		previous = took
	}
	return nil
}

// Finish runs the last pass. No process may write to the volumes.
func (c *Capture) Finish(ctx context.Context) (err error) {
	c.At = time.Now()
	for name, m := range c.Copies {
		if c.Stats[name], err = m.Finish(ctx); err != nil {
			return fmt.Errorf("volume %s: %w", name, err)
		}
	}
	return nil
}
