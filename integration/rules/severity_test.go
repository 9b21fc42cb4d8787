package rules

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestOnlyKindsChooseASeverity keeps the severity of each kind of finding in its declaration.
func TestOnlyKindsChooseASeverity(t *testing.T) {
	assignment := regexp.MustCompile(`Severity(:| =) (finding|causes)\.Severity(Error|Warning)\b`)
	for _, dir := range []string{"daemon", "ingress", "manager", "standalone", "worker"} {
		err := filepath.WalkDir(filepath.Join(root, dir), func(path string, _ fs.DirEntry, err error) error {
			name := strings.TrimPrefix(path, root)
			if strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go") && assignment.MatchString(readFile(t, name)) {
				t.Errorf("%s sets a severity: report evidence with finding.Rate, and declare its effect in the kind", name)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
