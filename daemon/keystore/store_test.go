package keystore

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/seal"
	"github.com/muster/muster/manager/founding"
	"github.com/muster/muster/proto/call"
	replicapb "github.com/muster/muster/proto/replica/v1"
	"github.com/muster/muster/proto/unlockkey"
)

var keyA, keyB = unlockkey.New(), unlockkey.New()

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// newStoreWithPolicy returns the store of a node that has applied p.
func newStoreWithPolicy(t *testing.T, p Policy) *Store {
	t.Helper()
	f, err := founding.New(t.Context(), founding.Request{})
	must(t, err)
	s := New(t.TempDir())
	must(t, s.SaveCredentials(f.Credentials), s.Apply(p))
	return s
}

func reopenStore(t *testing.T, s *Store, unlockKey string) *Store {
	t.Helper()
	s = New(s.dir)
	_, err := s.Load(unlockKey)
	must(t, err)
	return s
}

type resealer func() error

func (f resealer) Reseal() error { return f() }

// canDecrypt reports whether the store accepts a file that is sealed with k.
func canDecrypt(s *Store, k *seal.Key) bool {
	if k == nil {
		return s.Keys.AdmitClear() == nil
	}
	_, _, err := s.Keys.Open("", k.Seal("", nil))
	return err == nil
}

func TestKeyRotationSurvivesACrash(t *testing.T) {
	for name, tt := range map[string]struct{ from, to Policy }{
		"seal":     {Policy{}, Policy{true, "", 2}},
		"lock":     {Policy{true, "", 1}, Policy{true, keyA, 2}},
		"both":     {Policy{}, Policy{true, keyA, 2}},
		"rotate":   {Policy{true, keyA, 1}, Policy{true, keyB, 2}},
		"unlock":   {Policy{true, keyA, 1}, Policy{true, "", 2}},
		"demotion": {Policy{true, keyA, 1}, Policy{}},
	} {
		for _, identityDone := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/", identityDone), func(t *testing.T) {
				s := newStoreWithPolicy(t, tt.from)
				identity, old := filepath.Join(s.dir, "node.pem"), s.Keys.Current()
				before, err := os.ReadFile(identity)
				must(t, err)
				if s.Apply(tt.to, resealer(func() error { return syscall.EIO })) == nil {
					t.Fatal("Apply succeeded although resealing a file failed")
				}
				if !identityDone {
					must(t, os.WriteFile(identity, before, 0o600))
				}
				next, needed := s.Keys.Current(), cmp.Or(tt.to.UnlockKey, tt.from.UnlockKey)
				if s = reopenStore(t, s, needed); !canDecrypt(s, old) || !canDecrypt(s, next) || s.Locked() != (needed != "") {
					t.Fatalf("halfway: old key %t, new key %t, locked %t", canDecrypt(s, old), canDecrypt(s, next), s.Locked())
				}
				must(t, s.Apply(tt.to))
				locked := tt.to.UnlockKey != ""
				if s = reopenStore(t, s, tt.to.UnlockKey); canDecrypt(s, old) || !canDecrypt(s, next) || s.Locked() != locked {
					t.Errorf("after completion: old key %t, new key %t, locked %t", canDecrypt(s, old), canDecrypt(s, next), s.Locked())
				}
				if after, _ := os.ReadFile(identity); bytes.Contains(after, []byte("PRIVATE KEY")) == locked {
					t.Errorf("the TLS key is stored in plaintext: %t", locked)
				}
			})
		}
	}
}

func TestReplayedLogDoesNotUnlock(t *testing.T) {
	s := reopenStore(t, newStoreWithPolicy(t, Policy{true, keyB, 9}), keyB)
	must(t, s.Apply(Policy{true, "", 3}), s.Apply(Policy{true, keyA, 5}))
	if _, err := New(s.dir).Load(""); !call.IsLocked(err) {
		t.Errorf("without a key: %v", err)
	}
	if _, err := New(s.dir).Load(keyA); !errors.Is(err, errWrongKey) {
		t.Errorf("with an earlier key: %v", err)
	}
}

func TestPromotionAfterARestoreLocks(t *testing.T) {
	s := newStoreWithPolicy(t, Policy{true, keyB, 9})
	must(t, s.Apply(Policy{Seal: true}), s.Apply(Policy{true, keyA, 5}))
	if !reopenStore(t, s, keyA).Locked() {
		t.Error("the key of the restored cluster was ignored")
	}
}

func TestDamagedKeyFiles(t *testing.T) {
	s := newStoreWithPolicy(t, Policy{true, keyA, 1})
	expectRejected := func(want string) {
		t.Helper()
		if _, err := New(s.dir).Load(keyA); !errdefs.IsDataLoss(err) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "join again") {
			t.Errorf("%v, want %s", err, want)
		}
	}
	for _, path := range []string{s.path(), filepath.Join(s.dir, "node.pem")} {
		intact, err := os.ReadFile(path)
		must(t, err)
		for _, i := range []int{0, 30, 60, len(intact) - 1} {
			flipped := slices.Clone(intact)
			flipped[i] ^= 1
			for _, damaged := range [][]byte{flipped, intact[:i]} {
				must(t, os.WriteFile(path, damaged, 0o600))
				expectRejected("is damaged")
			}
		}
		must(t, os.WriteFile(path, intact, 0o600))
	}
	must(t, os.Remove(s.path()))
	expectRejected("data.key is missing")
}

func TestKeeperRetriesOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hasSpace atomic.Bool
		k := &Keeper{Store: newStoreWithPolicy(t, Policy{}), OnLock: func() {}, Log: slog.New(slog.DiscardHandler)}
		k.Files = []Resealer{resealer(func() error {
			if !hasSpace.Load() {
				return syscall.ENOSPC
			}
			return nil
		})}
		go k.Run(t.Context(), nil, func() (Policy, bool) { return Policy{true, keyA, 1}, true })
		synctest.Wait()
		if applied, _ := k.progress(); applied != 0 || len(k.Warnings()) != 1 {
			t.Errorf("on a full disk: version %d, warnings %q", applied, k.Warnings())
		}
		hasSpace.Store(true)
		if _, err := k.AwaitLock(t.Context(), &replicapb.AwaitLockRequest{Version: 1}); err != nil || k.Warnings() != nil || canDecrypt(k.Store, nil) {
			t.Errorf("with free disk space: %v, warnings %q", err, k.Warnings())
		}
	})
}

func FuzzKeyFile(f *testing.F) {
	lock := seal.KeyOf([seal.KeySize]byte{1})
	for _, file := range []keyFile{{current: lock, earlier: []*seal.Key{nil}}, {current: lock, lock: lock}, {}} {
		data, err := file.marshal()
		must(f, err)
		f.Add(data[:len(data)-sha256.Size])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		sum := sha256.Sum256(data)
		if file, err := parseKeyFile(slices.Concat(data, sum[:]), lock); err == nil && file.current == nil {
			t.Error("a key file turns sealing off")
		}
	})
}
