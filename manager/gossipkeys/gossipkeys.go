// Package gossipkeys rotates the gossip keys periodically, as Swarm does, so that a leaked key soon
// becomes useless.
package gossipkeys

import (
	"crypto/rand"
	"time"

	"github.com/muster/muster/manager/control"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// period is how long a key is used for encryption.
	period = 12 * time.Hour
	// urgentPeriod is used instead of period while a removed node still holds one of the current keys. One second is
	// enough, because sessions deliver the next key to the other nodes in milliseconds. A node without a session cannot
	// gossip until it gets the key.
	urgentPeriod = time.Second
	// size is the key size in bytes, which selects AES-256.
	size = 32
	// onlyKey is the controller's only work-queue key, because one object stores all gossip keys.
	onlyKey = "gossip"
)

// First returns the keys of a new cluster.
func First() [][]byte { return [][]byte{newKey(), newKey()} }

func newKey() []byte {
	key := make([]byte, size)
	_, _ = rand.Read(key) // never fails
	return key
}

// Controller returns the controller that rotates the keys.
func Controller() *control.Controller { return controller(newKey) }

func controller(newKey func() []byte) *control.Controller {
	return &control.Controller{
		Name: "gossip keys",
		Keys: func(*state.State) []string { return []string{onlyKey} },
		KeysOf: func(_ *state.State, ref state.Ref) []string {
			if ref.Kind == state.KindSecrets {
				return []string{onlyKey}
			}
			return nil
		},
		Plan: func(s *state.State, _ string, now time.Time) ([]*raftpb.Change, time.Duration) {
			return plan(s.Secrets(), now, newKey)
		},
	}
}

// plan rotates the keys by one position when their period has elapsed. Nodes receive a key one period before any node
// encrypts with that key, and they keep the key for one period afterward. Two nodes can therefore communicate as long
// as both have had contact with the managers within the last period.
func plan(secrets *clusterpb.ClusterSecrets, now time.Time, newKey func() []byte) ([]*raftpb.Change, time.Duration) {
	keys := secrets.GetGossipKeys()
	if len(keys) == 0 {
		return nil, 0 // no cluster yet
	}
	interval := period
	if secrets.GetGossipRotationsDue() > 0 {
		interval = urgentPeriod
	}
	if left := secrets.GetGossipKeysAt().AsTime().Add(interval).Sub(now); left > 0 {
		return nil, left
	}
	var next [][]byte
	if len(keys) == 1 {
		next = [][]byte{keys[0], newKey()}
	} else {
		next = [][]byte{keys[1], newKey(), keys[0]}
	}
	return []*raftpb.Change{state.RotateGossipKeys(secrets.GetVersion(), next)}, interval
}
