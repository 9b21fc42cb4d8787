package wireguard

import (
	"bytes"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

const (
	// minHandshakeRetry is the minimum delay before a handshake is retried with a peer that has not
	// responded.
	minHandshakeRetry = 200 * time.Millisecond
	// builtinHandshakeRetry is the delay after which WireGuard retries the handshake automatically.
	builtinHandshakeRetry = 5 * time.Second
)

// handshakeState records when a peer was added to the device and when the last handshake was initiated.
type handshakeState struct{ since, lastAttempt time.Time }

// isDue reports whether the handshake with an unresponsive peer should be retried. The delay doubles with each attempt:
// the next delay is the time that passed between adding the peer and the last attempt.
func (m handshakeState) isDue(now time.Time) bool {
	return now.Sub(m.lastAttempt) >= max(minHandshakeRetry, m.lastAttempt.Sub(m.since))
}

// retryHandshakes returns peer updates that trigger another handshake with each new, unresponsive peer. It also returns
// the updated handshake states, and whether a response is still pending.
//
// The first handshake is lost if the peer has not added this node yet. It is also lost if both nodes initiate
// simultaneously, because both then wait for a response. Such a collision is common, since both nodes often receive the
// update together. To keep the retries from colliding too, only the node with the lower key retries, unless only
// the other node can open the tunnel.
func retryHandshakes(self Key, have []wgtypes.Peer, want map[Key]Peer, attempts map[Key]handshakeState, now time.Time) (list []wgtypes.PeerConfig, next map[Key]handshakeState, more bool) {
	current := make(map[Key]wgtypes.Peer, len(have))
	for _, p := range have {
		current[p.PublicKey] = p
	}
	next = make(map[Key]handshakeState, len(want))
	for key, w := range want {
		p, has := current[key]
		m, known := attempts[key]
		if !has || !known {
			m = handshakeState{since: now, lastAttempt: now}
		}
		isNew, responded := now.Sub(m.since) < builtinHandshakeRetry, p.LastHandshakeTime.Unix() > 0
		initiates := w.Outbound || !w.Inbound && bytes.Compare(self[:], key[:]) < 0
		if isNew && !responded && initiates {
			more = true
			if m.isDue(now) { // re-adding a peer triggers an immediate handshake
				list = append(list, wgtypes.PeerConfig{PublicKey: key, Remove: true}, w.config(key))
				m.lastAttempt = now
			}
		}
		next[key] = m
	}
	return list, next, more
}
