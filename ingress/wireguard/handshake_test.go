package wireguard

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// TestHandshakeRetries checks that the handshake with a new peer is retried until the peer responds or
// WireGuard takes over the retries.
func TestHandshakeRetries(t *testing.T) {
	key := Key{1}
	want := map[Key]Peer{key: {Endpoint: netip.MustParseAddrPort("192.0.2.1:7947"), Addr: netip.MustParseAddr("240.109.0.1")}}
	for name, tt := range map[string]struct {
		self          Key
		responseDelay time.Duration // delay before the peer responds
		lastAttempt   []time.Duration
		timeout       time.Duration // how long a response is awaited
	}{
		"never answers":                 {Key{}, time.Hour, []time.Duration{200, 400, 800, 1600, 3200}, 4900},
		"answers late":                  {Key{}, time.Second, []time.Duration{200, 400, 800}, 900},
		"answers immediately":           {Key{}, 0, nil, 0},
		"answers when the retry is due": {Key{}, 200 * time.Millisecond, nil, 100},
		"peer has the lower key":        {Key{2}, time.Hour, nil, 0},
	} {
		t.Run(name, func(t *testing.T) {
			begin := time.Now()
			var attempts map[Key]handshakeState
			var have []wgtypes.Peer
			var lastAttempt []time.Duration
			waited := time.Duration(0)
			for after := time.Duration(0); after < 10*time.Second; after += 100 * time.Millisecond {
				var list []wgtypes.PeerConfig
				var more bool
				list, attempts, more = retryHandshakes(tt.self, have, want, attempts, begin.Add(after))
				have = []wgtypes.Peer{{PublicKey: key}}
				if after+100*time.Millisecond >= tt.responseDelay {
					have[0].LastHandshakeTime = begin.Add(tt.responseDelay)
				}
				if len(list) > 0 {
					lastAttempt = append(lastAttempt, after/time.Millisecond)
				}
				if more {
					waited = after / time.Millisecond
				}
			}
			if !slices.Equal(lastAttempt, tt.lastAttempt) || waited != tt.timeout {
				t.Errorf("retried the handshake after %d ms and polled until %d; want %d and %d", lastAttempt, waited, tt.lastAttempt, tt.timeout)
			}
		})
	}
}
