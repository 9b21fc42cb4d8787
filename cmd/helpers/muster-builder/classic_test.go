package main

import (
	"bytes"
	"testing"
)

func TestWithVolumeDirs(t *testing.T) {
	mkdir := func(dir string) string { return mkdirPrefix + `"` + dir + `/"]` + "\n" }
	for name, c := range map[string]struct{ before, added, after string }{
		"two paths":        {"FROM a\nVOLUME /x $Y\n", mkdir("$Y") + mkdir("/x"), "RUN b"},
		"continued line":   {"FROM a\r\nvolume \\\r\n  [\"/x y\"]\r\n", mkdir("/x y"), "run b\r\n"},
		"relative path":    {"FROM a\nVOLUME x\n", "", "RUN b\n"},
		"no later step":    {"FROM a\nRUN b\nVOLUME /x\n", "", "CMD c\n"},
		"missing argument": {"FROM a\nVOLUME\n", "", "RUN b\n"},
		"in a heredoc":     {"FROM a\nRUN <<END\nVOLUME /x\nEND\n", "", "RUN b\n"},
	} {
		t.Run(name, func(t *testing.T) {
			got := withVolumeDirs([]byte(c.before + c.after))
			if want := c.before + c.added + c.after; string(got) != want {
				t.Fatalf("got %q, want %q", got, want)
			}
			nextLine := func(text string) int { return bytes.Count([]byte(text), []byte("\n")) + 1 }
			if line := originalLine(got, nextLine(c.before+c.added)); line != nextLine(c.before) {
				t.Errorf("the last instruction is reported on line %d, want %d", line, nextLine(c.before))
			}
		})
	}
}
