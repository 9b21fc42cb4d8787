package client

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/containerd/errdefs"
)

func TestUpdate(t *testing.T) {
	permanent := errors.New("lasting")
	tests := map[string]struct {
		outcomes []error // write results; the last one repeats
		writes   int
		want     error
	}{
		"first attempt succeeds":      {[]error{nil}, 1, nil},
		"after a conflict":            {[]error{errdefs.ErrConflict, nil}, 2, nil},
		"never":                       {[]error{errdefs.ErrConflict}, maxConflicts, errdefs.ErrConflict},
		"error other than a conflict": {[]error{permanent}, 1, permanent},
		"after many conflicts":        {append(slices.Repeat([]error{errdefs.ErrConflict}, 12), nil), 13, nil},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				version, writes := 0, 0
				err := Update(t.Context(), func() (int, error) { version++; return version, nil }, func(v int) error {
					if v != version {
						t.Errorf("write is based on version %d, want the last read version %d", v, version)
					}
					writes++
					return tt.outcomes[min(writes, len(tt.outcomes))-1]
				})
				if !errors.Is(err, tt.want) || writes != tt.writes {
					t.Errorf("%v after %d writes, want %v after %d", err, writes, tt.want, tt.writes)
				}
			})
		})
	}
	if err := Update(t.Context(), func() (int, error) { return 0, permanent }, func(int) error { t.Error("written"); return nil }); !errors.Is(err, permanent) {
		t.Errorf("Update with a failing read = %v, want the read error", err)
	}
}
