package gossip

import (
	"sync/atomic"

	"github.com/hashicorp/memberlist"
)

// Values of the first byte of a node's metadata. The caller's metadata follows it.
const (
	staying = 0
	leaving = 1
)

// MaxMeta is the maximum size of a node's metadata, in bytes.
const MaxMeta = memberlist.MetaMaxSize - 1

// delegate provides this node's metadata to memberlist. Its other methods are no-ops.
type delegate struct {
	meta    []byte
	leaving atomic.Bool
}

func (d *delegate) NodeMeta(int) []byte {
	state := byte(staying)
	if d.leaving.Load() {
		state = leaving
	}
	return append([]byte{state}, d.meta...)
}

func (d *delegate) NotifyMsg([]byte)                {}
func (d *delegate) GetBroadcasts(int, int) [][]byte { return nil }
func (d *delegate) LocalState(bool) []byte          { return nil }
func (d *delegate) MergeRemoteState([]byte, bool)   {}
