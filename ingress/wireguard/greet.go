package wireguard

import (
	"bytes"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

const (
	// minGreeting is the minimum delay before a handshake is retried with a peer that has not
	// responded.
	minGreeting = 200 * time.Millisecond
	// ownGreeting is the delay after which WireGuard retries the handshake automatically.
	ownGreeting = 5 * time.Second
)

// meeting records when a peer was added to the device and when the last handshake was initiated.
type meeting struct{ since, greeted time.Time }

// isDue reports whether the handshake with an unresponsive peer should be retried. Each delay
// equals the time from adding the peer to the last attempt.
func (m meeting) isDue(now time.Time) bool {
	return now.Sub(m.greeted) >= max(minGreeting, m.greeted.Sub(m.since))
}

// greet returns the peer changes that retry the handshake with new peers that have not responded.
// The first handshake is lost if the peer has not added this node yet. It is also lost if both
// initiate simultaneously, because both then wait for a response; this is common, since both often
// receive the update together. Therefore only the node with the lower key retries. next is the
// updated met, and more reports whether a response is still pending.
func greet(self Key, have []wgtypes.Peer, want map[Key]Peer, met map[Key]meeting, now time.Time) (list []wgtypes.PeerConfig, next map[Key]meeting, more bool) {
	there := make(map[Key]wgtypes.Peer, len(have))
	for _, p := range have {
		there[p.PublicKey] = p
	}
	next = make(map[Key]meeting, len(want))
	for key, w := range want {
		p, has := there[key]
		m, known := met[key]
		if !has || !known {
			m = meeting{since: now, greeted: now}
		}
		isNew, answered := now.Sub(m.since) < ownGreeting, p.LastHandshakeTime.Unix() > 0
		if isNew && !answered && bytes.Compare(self[:], key[:]) < 0 {
			more = true
			if m.isDue(now) { // re-adding a peer triggers an immediate handshake
				list = append(list, wgtypes.PeerConfig{PublicKey: key, Remove: true}, w.config(key))
				m.greeted = now
			}
		}
		next[key] = m
	}
	return list, next, more
}
