package samplelog

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/internal/api/samples"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

var midnight = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func minute(n int) time.Time { return midnight.Add(time.Duration(n) * time.Minute) }

// webRecord is a complete minute in which the service "web" uses some KiB.
func webRecord(n int, memory uint64) record {
	web := &samplespb.Subject{Kind: samples.Service, Id: "1", Name: "web"}
	return record{span{minute(n), 60, 60}, []row{{web, usageValues(&samplespb.Point{MemoryBytes: memory * kib})}}}
}

func mustAppend(t testing.TB, l *Log, records ...record) {
	t.Helper()
	for _, r := range records {
		if err := l.append(r, true); err != nil {
			t.Fatal(err)
		}
	}
}

// summary lists the gaps and points of some minutes, as "gap FROM-TO" and "MINUTE:KIB".
func summary(t *testing.T, l *Log, from, to int) string {
	t.Helper()
	r, err := l.read(t.Context(), samples.Period{Start: minute(from), End: minute(to), Step: time.Minute}, nil)
	if err != nil {
		t.Fatal(err)
	}
	var parts []string
	for _, g := range r.gaps() {
		parts = append(parts, fmt.Sprintf("gap %.0f-%.0f", g.GetStart().AsTime().Sub(midnight).Minutes(), g.GetEnd().AsTime().Sub(midnight).Minutes()))
	}
	for _, s := range r.series {
		for _, p := range r.convert(s).GetPoints() {
			parts = append(parts, fmt.Sprintf("%d:%d", from+int(p.GetStep()), p.GetMemoryBytes()/kib))
		}
	}
	return strings.Join(parts, ", ")
}

func expect(t *testing.T, l *Log, from, to int, want string) {
	t.Helper()
	if got := summary(t, l, from, to); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRestartContinuesTheMinute(t *testing.T) {
	dir, before, after := t.TempDir(), webRecord(59, 10), webRecord(59, 40)
	before.span, after.span = span{minute(59), 40, 40}, span{minute(59), 20, 20}
	mustAppend(t, New(dir), webRecord(58, 1), before)
	l := New(dir)
	mustAppend(t, l, after, webRecord(60, 2), webRecord(62, 3))
	expect(t, l, 57, 63, "gap 57-58, gap 61-62, 58:1, 59:20, 60:2, 62:3")
}

func TestDamageCostsOnlyTheRestOfAnHour(t *testing.T) {
	l := New(t.TempDir())
	mustAppend(t, l, webRecord(58, 1), webRecord(59, 2), webRecord(60, 3))
	path := l.path(l.list()[0])
	intact, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	second := headerBytes + int(binary.LittleEndian.Uint32(intact))
	for i := range intact {
		flipped, want := append([]byte(nil), intact...), "gap 58-60, 60:3"
		if flipped[i] ^= 0x10; i >= second {
			want = "gap 59-60, 58:1, 60:3"
		}
		for _, damaged := range [][]byte{flipped, intact[:i], append(intact[:i:i], make([]byte, 4096)...)} {
			if err := os.WriteFile(path, damaged, 0o600); err != nil {
				t.Fatal(err)
			}
			expect(t, l, 58, 61, want)
		}
	}
}

func TestRecordingOutlastsTheLossOfItsFile(t *testing.T) {
	for name, damage := range map[string]func(path string) error{
		"removed":           os.Remove,
		"directory removed": func(path string) error { return os.RemoveAll(filepath.Dir(path)) },
		"overwritten":       func(path string) error { return os.WriteFile(path, []byte("garbage"), 0o600) },
	} {
		t.Run(name, func(t *testing.T) {
			l := New(filepath.Join(t.TempDir(), "samples"))
			mustAppend(t, l, webRecord(0, 1))
			if err := damage(l.path(l.list()[0])); err != nil {
				t.Fatal(err)
			}
			mustAppend(t, l, webRecord(1, 2))
			expect(t, New(l.dir), 0, 2, "gap 0-1, 1:2")
		})
	}
}

func TestKeepsAWeekOfRecordedHours(t *testing.T) {
	const year = 365 * 24 * 60
	l := New(t.TempDir())
	mustAppend(t, l, webRecord(0, 1), webRecord(year, 2), webRecord(-year, 3), webRecord(0, 3), webRecord(1, 4))
	expect(t, l, 0, 2, "0:2, 1:4") // steps of the clock have deleted nothing
	for hour := 1; hour <= 7*24; hour++ {
		mustAppend(t, l, webRecord(60*hour, 5))
	}
	expect(t, l, 1, 2, "1:4")
	mustAppend(t, l, webRecord(60*(7*24+1), 5))
	expect(t, l, 0, 2, "gap 0-2")
	if files, _ := os.ReadDir(l.dir); len(files) != keptHours {
		t.Errorf("%d files, want %d", len(files), keptHours)
	}
}

func TestRecordsWaitInMemoryForSpace(t *testing.T) {
	l := New(t.TempDir())
	mustAppend(t, l, webRecord(58, 1))
	for n := 59; n <= 60; n++ {
		if err := l.append(webRecord(n, 2), false); err != nil {
			t.Fatal(err)
		}
	}
	expect(t, l, 58, 61, "58:1, 59:2, 60:2")
	expect(t, New(l.dir), 58, 61, "gap 59-61, 58:1")
	mustAppend(t, l, webRecord(61, 3))
	expect(t, New(l.dir), 58, 62, "58:1, 59:2, 60:2, 61:3")
}

func TestUnwrittenRecordsAreLimited(t *testing.T) {
	l := New(t.TempDir())
	for hour := range 20 {
		r := webRecord(60*hour, 1)
		r.rows[0].subject.Name = strings.Repeat("x", maxUnwritten/10)
		if err := l.append(r, false); err != nil {
			t.Fatal(err)
		}
	}
	if len(l.open) != 9 {
		t.Errorf("%d hours are in memory, want 9", len(l.open))
	}
}

// FuzzDecode gives the payload a valid checksum, so that it reaches the decoder.
func FuzzDecode(f *testing.F) {
	f.Add(new(encoder).appendFrame(nil, webRecord(0, 1))[headerBytes:])
	f.Add(new(encoder).appendFrame(nil, newFleet(1, 1).record(1))[headerBytes:])
	f.Fuzz(func(t *testing.T, payload []byte) {
		frame := binary.LittleEndian.AppendUint32(nil, uint32(len(payload)))
		frame = append(binary.LittleEndian.AppendUint32(frame, crc32.ChecksumIEEE(payload)), payload...)
		p := samples.Period{Start: minute(0), End: minute(5), Step: 2 * time.Minute}
		r := newReading(p, nil)
		decode(append(append(frame, frame...), payload...), r)
		r.gaps()
		for _, s := range r.series {
			for _, point := range r.convert(s).GetPoints() {
				if int(point.GetStep()) >= p.Len() {
					t.Errorf("a point is outside the period: %v", point)
				}
			}
		}
	})
}
