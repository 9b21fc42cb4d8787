package spec

import (
	"strings"
	"testing"

	"github.com/moby/sys/signal"
)

func TestSignalMatchesDockerOnLinux(t *testing.T) {
	for name, want := range signal.SignalMap {
		for _, name := range []string{name, "SIG" + name, strings.ToLower(name)} {
			if got, err := Signal(name); got != want {
				t.Errorf("%s: got %d, %v, want %d", name, got, err, want)
			}
		}
	}
	for _, name := range []string{"", "SIG", "0", "-1", "65", "SIG9", "INFO", "ABRT/IOT", "RTMIN+0", "RTMIN+16", "RTMAX-15"} {
		if got, err := Signal(name); err == nil {
			t.Errorf("%q: got %d, want an error", name, got)
		}
	}
}
