package configtree_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/muster/muster/proto/configtree"
)

func TestBuild(t *testing.T) {
	for paths, want := range map[string]string{
		"": ".:755", ".": ".:400", "b/c/d a": ".:755 a:400 b:755 b/c:755 b/c/d:400",
		"a a": "twice", "a a/b": "twice", "../a": "relative path", "/a": "relative path", ". a": "twice",
	} {
		var files []configtree.File
		for path := range strings.FieldsSeq(paths) {
			files = append(files, configtree.File{Path: path, Mode: 0o400})
		}
		archive, err := configtree.Build(files)
		if err != nil {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%q: got %v, want %s", paths, err, want)
			}
			continue
		}
		entries, _ := configtree.Parse(archive) // cannot fail, because Build has already parsed the archive
		var got []string
		for _, e := range entries {
			got = append(got, fmt.Sprintf("%s:%o", e.Path, *e.Mode))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q: got %v, want %s", paths, got, want)
		}
	}
}
