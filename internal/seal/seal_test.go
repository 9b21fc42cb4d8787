package seal_test

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/seal"
)

var (
	key  = seal.KeyOf([seal.KeySize]byte{1})
	keys = seal.NewKeyring(seal.KeyOf([seal.KeySize]byte{2}), key)
)

func stream(t testing.TB, data []byte) []byte {
	t.Helper()
	var b bytes.Buffer
	w, err := key.SealStream("here", &b)
	if err != nil {
		t.Fatal(err)
	}
	_, err = w.Write(data)
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func openStream(r *seal.Keyring, place string, sealed []byte) ([]byte, *seal.Key, error) {
	content, used, err := r.OpenStream(place, bytes.NewReader(sealed), int64(len(sealed)))
	if err != nil {
		return nil, nil, err
	}
	data, err := io.ReadAll(content)
	return data, used, err
}

func TestOpenRejectsModifiedOrMovedData(t *testing.T) {
	secret := []byte("a secret")
	long := bytes.Repeat(secret, 20_000)
	for name, tt := range map[string]struct {
		data, sealed []byte
		open         func(*seal.Keyring, string, []byte) ([]byte, *seal.Key, error)
		step         int
	}{
		"record":      {secret, key.Seal("here", secret), (*seal.Keyring).Open, 1},
		"stream":      {secret, stream(t, secret), openStream, 1},
		"long stream": {long, stream(t, long), openStream, 30_000},
	} {
		t.Run(name, func(t *testing.T) {
			if got, used, err := tt.open(keys, "here", tt.sealed); err != nil || used != key || !bytes.Equal(got, tt.data) {
				t.Fatalf("%d bytes, %v", len(got), err)
			}
			if bytes.Contains(tt.sealed, secret) {
				t.Error("the sealed data contains the plaintext")
			}
			if _, _, err := tt.open(keys, "there", tt.sealed); !errors.Is(err, seal.ErrDamaged) {
				t.Errorf("opening at another location: %v, want ErrDamaged", err)
			}
			if _, _, err := tt.open(nil, "here", tt.sealed); !errors.Is(err, seal.ErrUnknownKey) {
				t.Errorf("without the key: %v", err)
			}
			for i := 0; i < len(tt.sealed); i += tt.step {
				flipped := slices.Clone(tt.sealed)
				flipped[i] ^= 1
				for desc, damaged := range map[string][]byte{"flipped": flipped, "cut off": tt.sealed[:i]} {
					if _, _, err := tt.open(keys, "here", damaged); !errdefs.IsDataLoss(err) {
						t.Errorf("%s at %d: %v", desc, i, err)
					}
				}
			}
		})
	}
	if bytes.Equal(key.Seal("here", secret), key.Seal("here", slices.Clone(secret))) {
		t.Error("a nonce was used twice")
	}
}

func FuzzOpen(f *testing.F) {
	f.Add(key.Seal("here", []byte("genuine")))
	f.Add(stream(f, []byte("genuine")))
	f.Fuzz(func(t *testing.T, sealed []byte) {
		if got, _, err := keys.Open("here", sealed); err == nil && string(got) != "genuine" && len(got) != 16 { // a 16-byte result is a stream's file key, not a forgery
			t.Errorf("forged record %q", got)
		}
		if got, _, err := openStream(keys, "here", sealed); err == nil && string(got) != "genuine" {
			t.Errorf("forged stream %q", got)
		}
	})
}
