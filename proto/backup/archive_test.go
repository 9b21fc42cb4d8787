package backup

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/containerd/errdefs"
)

var manifest = Manifest{
	ClusterID: "c1", CreatedAt: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Hostname: "m1", MusterVersion: "1.0.0",
	Index: 7, StateFormat: 2, Objects: Counts{Nodes: 3},
}

func archiveOf(t testing.TB, snapshot string) []byte {
	t.Helper()
	var b bytes.Buffer
	err := Write(&b, manifest, func(w io.Writer) error {
		_, err := io.WriteString(w, snapshot)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestArchiveRoundTrip(t *testing.T) {
	want := strings.Repeat("a state of several windows ", 100_000)
	archive := archiveOf(t, want)
	for _, r := range []io.Reader{bytes.NewReader(archive), iotest.OneByteReader(bytes.NewReader(archive)), iotest.DataErrReader(bytes.NewReader(archive))} {
		var got []byte
		m, err := Read(r, func(_ Manifest, r io.Reader) (err error) {
			got, err = io.ReadAll(r)
			return err
		})
		if err != nil || m != manifest || string(got) != want {
			t.Errorf("%T: got %+v, %d bytes of %d, %v", r, m, len(got), len(want), err)
		}
	}
}

func TestCorruptionIsDetected(t *testing.T) {
	archive := archiveOf(t, "the state")
	for i := range archive {
		flipped := slices.Clone(archive)
		flipped[i] ^= 1
		for name, bad := range map[string][]byte{"flipped": flipped, "cut": archive[:i], "appended": slices.Concat(archive, archive[i:])} {
			if _, err := Verify(bytes.NewReader(bad)); !errdefs.IsInvalidArgument(err) {
				t.Errorf("%s at byte %d: %v", name, i, err)
			}
		}
	}
}

func TestInvalidArchivesAreRejected(t *testing.T) {
	for in, want := range map[string]string{
		"":                  "not a backup of a muster cluster",
		"muster-backup 2\n": "archive version 2, but this binary reads only up to version 1",
		"muster-backup 1\n" + strings.Repeat(" ", maxLine) + "{}\n": "corrupt or truncated",
	} {
		if _, err := Verify(strings.NewReader(in)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: %v, want %q", in, err, want)
		}
	}
}

func TestStateSizeLimit(t *testing.T) {
	archive := archiveOf(t, strings.Repeat("x", 1000))
	for limit, fits := range map[int64]bool{1000: true, 999: false} {
		if _, err := read(bytes.NewReader(archive), limit, func(Manifest, io.Reader) error { return nil }); (err == nil) != fits {
			t.Errorf("limit %d: %v", limit, err)
		}
	}
}

// TestErrorPrecedence checks error precedence: source errors, then archive corruption, then state
// errors.
func TestErrorPrecedence(t *testing.T) {
	archive := archiveOf(t, "the state")
	lost, rejected := errors.New("connection lost"), errors.New("refused")
	reject := func(Manifest, io.Reader) error { return rejected }
	for i := range len(archive) + 1 {
		if _, err := Read(io.MultiReader(bytes.NewReader(archive[:i]), iotest.ErrReader(lost)), reject); !errors.Is(err, lost) {
			t.Errorf("the source fails at byte %d: %v", i, err)
		}
	}
	if _, err := Read(bytes.NewReader(archive[:len(archive)-1]), reject); !errdefs.IsInvalidArgument(err) {
		t.Errorf("a damaged archive: %v", err)
	}
	if _, err := Read(bytes.NewReader(archive), reject); !errors.Is(err, rejected) {
		t.Errorf("an intact archive: %v", err)
	}
}

func FuzzVerify(f *testing.F) {
	f.Add(archiveOf(f, "the state"))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, err := read(bytes.NewReader(data), 1<<20, func(Manifest, io.Reader) error { return nil })
		if err != nil && !errdefs.IsInvalidArgument(err) && !errdefs.IsFailedPrecondition(err) {
			t.Errorf("error has an unexpected kind: %v", err)
		}
	})
}
