package mtls

import (
	"bytes"
	"slices"
	"sync/atomic"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/rootca"
)

// Wanted is what the managers last said that credentials should be like: which roots
// they trust, and which further names they have.
type Wanted struct {
	settings atomic.Pointer[dispatchpb.Settings]
	changed  chan struct{}
}

// NewWanted returns a Wanted that any credentials meet.
func NewWanted() *Wanted { return &Wanted{changed: make(chan struct{}, 1)} }

// Set takes the settings that managers sent. It does not wait.
func (w *Wanted) Set(s *dispatchpb.Settings) {
	old := w.settings.Swap(s)
	if bytes.Equal(old.GetRootsDigest(), s.GetRootsDigest()) && slices.Equal(old.GetTlsSans(), s.GetTlsSans()) {
		return
	}
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

func (w *Wanted) metBy(c *Credentials) bool {
	s := w.settings.Load()
	if len(s.GetRootsDigest()) == 0 {
		return true // not told yet, or by a manager of an earlier version
	}
	return bytes.Equal(s.GetRootsDigest(), rootca.Digest(c.RootPEM)) &&
		slices.Equal(NamesOf(c.Certificate.Leaf), sortedSet(c.Identity.Names(s.GetTlsSans())))
}
