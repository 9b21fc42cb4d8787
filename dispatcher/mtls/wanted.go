package mtls

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/muster/muster/internal/wait"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/rootca"
)

// Wanted holds the managers' latest requirements for credentials: the trusted roots and the
// additional names.
type Wanted struct {
	settings atomic.Pointer[dispatchpb.Settings]
	changed  wait.Signal
}

// NewWanted returns a Wanted that any credentials satisfy.
func NewWanted() *Wanted { return &Wanted{changed: wait.NewSignal()} }

// Set stores the settings that the managers sent. It does not block.
func (w *Wanted) Set(s *dispatchpb.Settings) {
	old := w.settings.Swap(s)
	if bytes.Equal(old.GetRootsDigest(), s.GetRootsDigest()) && slices.Equal(old.GetTlsSans(), s.GetTlsSans()) {
		return
	}
	w.changed.Notify()
}

func (w *Wanted) metBy(c *Credentials) bool {
	s := w.settings.Load()
	if len(s.GetRootsDigest()) == 0 {
		return true // no settings have arrived yet, or they came from an older manager that sends no digest
	}
	return bytes.Equal(s.GetRootsDigest(), rootca.Digest(c.RootPEM)) &&
		slices.Equal(NamesOf(c.Certificate.Leaf), sortedSet(c.Identity.Names(s.GetTlsSans())))
}
