package rules

import (
	"io/fs"
	"os"
	"path"
	"strings"
	"testing"
)

// sourceFiles returns the paths of the repository's files whose base names match a pattern. It omits the build's output
// and the hidden top-level directories, and fails the test if no file matches.
func sourceFiles(t *testing.T, pattern string) (names []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			if isHidden := name != "." && strings.HasPrefix(name, "."); isHidden || within(name, "bin dist") {
				return fs.SkipDir
			}
			return nil
		}
		matches, err := path.Match(pattern, entry.Name())
		if matches {
			names = append(names, name)
		}
		return err
	})
	if err != nil || len(names) == 0 {
		t.Fatalf("%d files match %s: %v", len(names), pattern, err)
	}
	return names
}
