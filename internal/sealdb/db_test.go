package sealdb

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/containerd/errdefs"
	"go.etcd.io/bbolt"

	"github.com/muster/muster/internal/seal"
)

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// newFilledDB returns a database with enough records for a branch page.
func newFilledDB(t testing.TB, keys *seal.Keyring) *DB {
	t.Helper()
	db, err := Open(filepath.Join(t.TempDir(), "x.db"), keys)
	must(t, err)
	must(t, db.Update(func(tx *Tx) (err error) {
		for i := range 8 {
			err = errors.Join(err, tx.Put("b", fmt.Sprint(i), []byte(strings.Repeat("secret", 100))))
		}
		return errors.Join(err, tx.Put("inline", "k", nil))
	}))
	return db
}

// content opens a file and returns all of its records.
func content(path string, keys *seal.Keyring) (map[string]string, error) {
	db, err := Open(path, keys)
	if err != nil {
		return nil, err
	}
	all := make(map[string]string)
	err = db.View(func(tx *Tx) error {
		return tx.walk(func(bucket, key string, _ []byte) error {
			value, err := tx.Get(bucket, key)
			all[bucket+"/"+key] = string(value)
			return err
		})
	})
	return all, errors.Join(err, db.Close())
}

func TestResealLeavesNoClearTextAndLosesNoWrite(t *testing.T) {
	keys, key := new(seal.Keyring), seal.NewKey()
	db := newFilledDB(t, keys)
	must(t, db.Update(func(tx *Tx) error { return tx.DeleteRange("b", "1", "7") }))
	if raw, _ := os.ReadFile(db.path); bytes.Count(raw, []byte("secret")) <= 100 {
		t.Fatal("precondition failed: the free pages contain no plaintext")
	}
	var writers sync.WaitGroup
	for w, write := range []func(func(*Tx) error) error{db.Update, db.Batch} {
		writers.Go(func() {
			for i := range 10 {
				if err := write(func(tx *Tx) error { return tx.Put("new", fmt.Sprint(w, i), []byte("secret")) }); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for _, k := range []*seal.Key{seal.NewKey(), seal.NewKey(), key} {
		keys.Set(k, keys.Current())
		must(t, db.Reseal())
	}
	writers.Wait()
	must(t, db.Close())
	if raw, _ := os.ReadFile(db.path); bytes.Contains(raw, []byte("secret")) {
		t.Error("the file still contains plaintext")
	}
	if all, err := content(db.path, seal.NewKeyring(key)); err != nil || len(all) != 22 {
		t.Errorf("%d records, %v", len(all), err)
	}
}

func TestFailedResealKeepsTheFile(t *testing.T) {
	keys := new(seal.Keyring)
	db := newFilledDB(t, keys)
	keys.Set(seal.NewKey(), nil)
	must(t, os.Symlink("/dev/full", db.draft()))
	if err := db.Reseal(); err == nil || errdefs.IsDataLoss(err) {
		t.Errorf("on a full disk: %v", err)
	}
	must(t, db.Update(func(tx *Tx) error { return tx.Put("b", "more", nil) }), db.Reseal(), db.Close())
	if all, err := content(db.path, seal.NewKeyring(keys.Current())); err != nil || len(all) != 10 {
		t.Errorf("%d records, %v", len(all), err)
	}
}

func TestTamperingIsRefused(t *testing.T) {
	keys := seal.NewKeyring(seal.NewKey())
	for want, tamper := range map[string]func(*bbolt.Bucket) error{
		`record "2" of "b": it was modified`: func(b *bbolt.Bucket) error { return b.Put([]byte("2"), slices.Clone(b.Get([]byte("1")))) },
		"it has 8 records instead of 9":      func(b *bbolt.Bucket) error { return b.Delete([]byte("7")) },
		"it should be encrypted":             func(b *bbolt.Bucket) error { return b.Tx().DeleteBucket([]byte(manifestBucket)) },
	} {
		db := newFilledDB(t, keys)
		must(t, db.file.Load().bolt.Update(func(tx *bbolt.Tx) error { return tamper(tx.Bucket([]byte("b"))) }), db.Close())
		if _, err := content(db.path, keys); !errdefs.IsDataLoss(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// A flipped byte is either detected or has no effect. The two meta pages are excluded because bolt treats a damaged
// meta page as an incomplete write, not as corruption.
func FuzzFlippedByte(f *testing.F) {
	keys, page := seal.NewKeyring(seal.NewKey()), os.Getpagesize()
	db := newFilledDB(f, keys)
	must(f, db.Close())
	intact, err := os.ReadFile(db.path)
	must(f, err)
	want, err := content(db.path, keys)
	must(f, err)
	used := len(bytes.TrimRight(intact, "\x00")) - 2*page
	for start := 0; start < used; start += page {
		for _, offset := range []int{0, 8, 10, 15, 16, 23, 24, 31, 64, 100} { // header, first element, keys
			f.Add(uint(start+offset), byte(3))
		}
	}
	f.Fuzz(func(t *testing.T, at uint, bits byte) {
		damaged := slices.Clone(intact)
		damaged[2*page+int(at%uint(used))] ^= bits
		must(t, os.WriteFile(db.path, damaged, 0o600))
		if got, err := content(db.path, keys); !errdefs.IsDataLoss(err) && !maps.Equal(got, want) {
			t.Errorf("%d records of %d, %v", len(got), len(want), err)
		}
	})
}
