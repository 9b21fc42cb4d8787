package restore

import (
	"context"
	"slices"

	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

// NewestCapture returns the backups that a restore of one series of a volume would select, by volume name.
func (s *Restorer) NewestCapture(ctx context.Context, st *state.State, name, series string) (map[string]*nodepb.RepositoryBackup, error) {
	c, err := s.catalogFor(ctx, st, &controlpb.StartRestoreRequest{Name: name})
	if err != nil {
		return nil, err
	}
	if err := c.checkReadable(); err != nil {
		return nil, err
	}
	l := c[name]
	l.backups = slices.DeleteFunc(l.backups, func(b *nodepb.RepositoryBackup) bool { return b.GetSeries() != series })
	c[name] = l
	return c.newest(name)
}
