package helptext

import "testing"

func TestWidth(t *testing.T) {
	tests := map[string]struct {
		columns  string
		terminal int
		want     int
	}{
		"a pipe":                         {"", 0, 80},
		"a terminal":                     {"", 132, 132},
		"COLUMNS overrides the terminal": {"100", 132, 100},
		"non-numeric COLUMNS":            {"wide", 132, 132},
		"zero COLUMNS":                   {"0", 0, 80},
		"below the minimum width":        {"12", 0, minWidth},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got := Width(tt.columns, tt.terminal); got != tt.want {
				t.Errorf("Width(%q, %d) = %d, want %d", tt.columns, tt.terminal, got, tt.want)
			}
		})
	}
}

func TestWrapText(t *testing.T) {
	got := wrapText("One two three\nfour five.\n\nTable:\n  as it is, though it is wide\n", 12)
	if want := "One two\nthree four\nfive.\n\nTable:\n  as it is, though it is wide"; got != want {
		t.Errorf("wrapped:\n%s\nwant:\n%s", got, want)
	}
}
