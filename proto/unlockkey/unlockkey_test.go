package unlockkey

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
)

func FuzzParse(f *testing.F) {
	key := New()
	if _, err := Parse(" " + key + "\r\n"); err != nil || key == New() {
		f.Errorf("a new key: %v", err)
	}
	for _, seed := range []string{key, key + "A", key[:30], key[len(prefix):], ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, s string) {
		secret, err := Parse(s)
		if !errdefs.IsInvalidArgument(err) && strings.Join(strings.Fields(s), "") != prefix+base64.RawStdEncoding.EncodeToString(secret[:]) {
			t.Errorf("%q parses to %x, %v", s, secret, err)
		}
	})
}
