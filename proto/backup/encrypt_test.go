package backup

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/containerd/errdefs"
)

func newKey(t *testing.T) *age.X25519Identity {
	t.Helper()
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func TestParseRecipients(t *testing.T) {
	key := newKey(t)
	hybrid, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	public, pq := key.Recipient().String(), hybrid.Recipient().String()
	for _, keys := range [][]string{{public, public}, {pq}} {
		if got, err := ParseRecipients(keys); err != nil || len(got) != len(keys) {
			t.Errorf("%.12q: %d recipients, %v", keys, len(got), err)
		}
	}
	for want, keys := range map[string][]string{
		"0 recipients":             nil,
		"21 recipients":            slices.Repeat([]string{public}, 21),
		"is a private key":         {" " + key.String()},
		"is not an age public key": {public + "\n" + public},
		"cannot be mixed":          {public, pq},
		"cannot be used":           {"age1qqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqq5cu47z"},
	} {
		_, err := ParseRecipients(keys)
		if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestFailedWriteCannotBeDecrypted(t *testing.T) {
	key := newKey(t)
	for _, failure := range []error{nil, errors.New("leader lost")} {
		var file bytes.Buffer
		err := Encrypt(&file, []age.Recipient{key.Recipient()}, func(w io.Writer) error {
			_, err := w.Write(make([]byte, 128<<10))
			return errors.Join(err, failure)
		})
		if !errors.Is(err, failure) {
			t.Fatalf("got %v, want %v", err, failure)
		}
		r, err := age.Decrypt(&file, key)
		if err == nil {
			_, err = io.Copy(io.Discard, r)
		}
		if (err == nil) != (failure == nil) {
			t.Errorf("written with %v, read with %v", failure, err)
		}
	}
}
