package daemon

import "testing"

func TestGCPercent(t *testing.T) {
	for live, want := range map[uint64]int{0: 100, 512 << 20: 100, 640 << 20: 80, 1 << 30: 50, 1 << 40: 50} {
		if got := gcPercent(live); got != want {
			t.Errorf("%d live bytes: %d%%, want %d%%", live, got, want)
		}
	}
}

func TestProxyGCPercent(t *testing.T) {
	for live, want := range map[uint64]int{0: 800, 8 << 20: 400, 32 << 20: 100, 1 << 30: 100} {
		if got := proxyGCPercent(live); got != want {
			t.Errorf("%d live bytes: %d%%, want %d%%", live, got, want)
		}
	}
}
