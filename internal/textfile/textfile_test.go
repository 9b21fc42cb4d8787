package textfile_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/muster/muster/internal/textfile"
	"github.com/muster/muster/internal/textfile/textfiletest"
)

func TestEveryFormReadsTheSame(t *testing.T) {
	const text = "A=é\n\nB=\"🐳\nx\"\n"
	textfiletest.Each(t, text, func(t *testing.T, path string) {
		t.Helper()
		if got, err := textfile.Read(path); string(got) != text || err != nil {
			t.Errorf("got %q, %v", got, err)
		}
		misread := strings.Contains(t.Name(), "UTF-16") || strings.HasSuffix(t.Name(), "/CR")
		if err := textfile.RequirePlain(path); (err != nil) != misread {
			t.Errorf("RequirePlain: %v", err)
		}
	})
}

func TestDecode(t *testing.T) {
	for _, tt := range []struct {
		name, in, want string
		invalidLine    int
	}{
		{"CR in a value", "A=1\r2\nB=3\n", "A=1\r2\nB=3\n", 0},
		{"CR with a final LF", "A=1\rB=2\r\n", "A=1\nB=2\n", 0},
		{"one line with CRLF", "A=1\r\n", "A=1\n", 0},
		{"two marks", "\ufeff\ufeffA", "A", 0},
		{"Latin-1", "A=1\nB=\xe9\n", "A=1\nB=\xe9\n", 2},
		{"UTF-16 appended to UTF-8", "A=1\nB\x00=\x00", "A=1\nB\x00=\x00", 2},
		{"UTF-16 cut in a character", "\xff\xfeA\x00B", "\xff\xfeA\x00B", 1},
		{"UTF-16 cut in a surrogate pair", "\xff\xfeA\x00\x3d\xd8", "\xff\xfeA\x00\x3d\xd8", 1},
		{"UTF-16 with half a surrogate pair", "\xff\xfe\x3d\xd8A\x00", "\xff\xfe\x3d\xd8A\x00", 1},
		{"UTF-32", "\xff\xfe\x00\x00A\x00\x00\x00", "\xff\xfe\x00\x00A\x00\x00\x00", 1},
	} {
		got := textfile.Decode([]byte(tt.in))
		if line := textfile.InvalidLine(got); string(got) != tt.want || line != tt.invalidLine {
			t.Errorf("%s: got %q with invalid line %d, want %q and %d", tt.name, got, line, tt.want, tt.invalidLine)
		}
	}
}

func TestReadRejectsALargeFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "large")
	if err := os.WriteFile(path, make([]byte, textfile.MaxSize+1), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := textfile.Read(path); err == nil || !strings.Contains(err.Error(), "larger than 16 MiB") {
		t.Errorf("got %v", err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add("é\n🐳")
	f.Add("\xff\xfe\x3d\xd8")
	f.Fuzz(func(t *testing.T, s string) {
		textfile.Decode([]byte(s))
		if !utf8.ValidString(s) || strings.ContainsAny(s, "\r\x00") {
			return
		}
		for name, form := range textfiletest.Forms("A=" + s) {
			if got := textfile.Decode([]byte(form)); string(got) != "A="+s {
				t.Errorf("%s: got %q", name, got)
			}
		}
	})
}
