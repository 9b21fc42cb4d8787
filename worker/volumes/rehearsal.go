package volumes

import (
	"errors"
	"fmt"
	"time"

	"github.com/muster/muster/internal/volume/rehearsal"
)

// DiscardSince deletes the cluster's volumes that were created after the start of a rehearsal. A later recovery on this
// host would otherwise take the rehearsal's data for the current copy. It keeps the volumes that are in use.
func (l Local) DiscardSince(start time.Time) error {
	s := l.Store
	stored, err := s.Held()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range stored {
		switch name := v.GetSpec().GetName(); {
		case !rehearsal.Owns(v, start):
		case s.isClaimed(name) || len(s.Containers(name)) > 0:
			err = errors.Join(err, fmt.Errorf(`volume %s has the rehearsal's data, but is in use: remove its containers, and run "muster volume rm %[1]s"`, name))
		default:
			err = errors.Join(err, s.discard(s.named(name)))
		}
	}
	return err
}
