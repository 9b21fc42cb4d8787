package group

import (
	"strings"
	"testing"
)

func TestOf(t *testing.T) {
	w := make(Writers)
	w.Add("wal", "data")
	w.Add("wal", "archive")
	w.Add("cache")
	w.AddDependent([]string{"index"}, []string{"index", "cache"})
	for names, want := range map[string]string{
		"data":          "archive data wal",
		"archive":       "archive data wal",
		"index":         "cache index",
		"cache":         "cache",
		"unused":        "unused",
		"wal cache wal": "archive cache data wal",
		"":              "",
	} {
		if got := strings.Join(Of(w, strings.Fields(names)...), " "); got != want {
			t.Errorf("the group of %q is %q, want %q", names, got, want)
		}
	}
}
