package volumes

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/muster/muster/internal/atomicfile"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// clusterFile has the ID of the cluster whose orders the store has last applied.
const clusterFile = ".cluster"

// enterCluster precedes the first orders of a daemon's run. A removal that is already pending when the host joins a
// cluster does not refer to the host's own volume with that name. That volume becomes standalone, so it is kept.
func (s *Store) enterCluster(clusterID string, orders []*clusterpb.Volume) (err error) {
	file := filepath.Join(s.dir, clusterFile)
	if last, _ := os.ReadFile(file); string(last) == clusterID || clusterID == "" { // an unreadable file only keeps more
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, order := range orders {
		v := s.named(order.GetSpec().GetName())
		if own := v.report(); order.GetRemoved() && order.GetId() != "" && own != nil { // the order for a moved volume has no ID
			err = errors.Join(err, v.markStandalone(), os.Chtimes(string(v), time.Time{}, own.GetUsedAt().AsTime()))
		}
	}
	if err := cmp.Or(err, os.MkdirAll(s.dir, 0o700)); err != nil {
		return err
	}
	return atomicfile.Write(file, []byte(clusterID))
}
