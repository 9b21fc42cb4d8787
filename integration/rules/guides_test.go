package rules

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/tools/source"
)

// TestGuidesStartWithATestedExample checks that each guide has commands before its second section, and that a test runs
// the first of them.
func TestGuidesStartWithATestedExample(t *testing.T) {
	for name, text := range pages(t) {
		if path.Dir(name) != "docs/guides" {
			continue
		}
		opening, _, found := strings.Cut(text, "```console")
		if !found || strings.Count(opening, "\n## ") > 1 {
			t.Errorf("%s does not start with an example", name)
		}
		blocks := manual.Read(t, name, text, func(string) bool { return false })
		for i, b := range slices.DeleteFunc(blocks, func(b manual.Block) bool { return b.File != "" }) {
			switch {
			case b.Test != "" && !readsPage(t, b.Test, name):
				t.Errorf("%s: no test %s reads this page", b.Commands[0].At, b.Test)
			case i == 0 && b.On == manual.Real && b.Test == "":
				t.Errorf("%s: no test runs the first example; see integration/scripts/doc.go", b.Commands[0].At)
			}
		}
	}
}

// readsPage reports whether a test on real nodes exists, and its file has the page's path below docs/ as a string.
func readsPage(t *testing.T, test, page string) bool {
	t.Helper()
	// The body of a test that several directories share is in integration/internal, without the prefix Test.
	isTest := func(f source.Func) bool { return f.Name == test || "Test"+f.Name == test && f.Receiver == "" }
	for _, pkg := range load(t) {
		for _, file := range pkg.Files {
			if !within(pkg.Dir, "integration") || !slices.ContainsFunc(file.Funcs, isTest) {
				continue
			}
			if strings.Contains(readFile(t, file.Path), `"`+strings.TrimPrefix(page, "docs/")+`"`) {
				return true
			}
		}
	}
	return false
}

var (
	sectionLink   = regexp.MustCompile(`\]\(([^):#]+\.md)?#([^)]+)\)`)
	sectionTitle  = regexp.MustCompile(`(?m)^##+ (.*)`)
	notInAnAnchor = regexp.MustCompile(`[^\w -]`)
)

// TestLinkedSectionsExist checks the anchors of links into the guides and the reference.
func TestLinkedSectionsExist(t *testing.T) {
	all := pages(t)
	for name, text := range all {
		for _, m := range sectionLink.FindAllStringSubmatch(text, -1) {
			target := name
			if m[1] != "" {
				target = path.Join(path.Dir(name), m[1])
			}
			if dir := path.Dir(target); (dir == "docs/guides" || dir == "docs/reference") && !slices.Contains(anchors(all[target]), m[2]) {
				t.Errorf("%s: %s has no section #%s", name, target, m[2])
			}
		}
	}
}

func anchors(page string) (all []string) {
	for _, m := range sectionTitle.FindAllStringSubmatch(page, -1) {
		all = append(all, strings.ReplaceAll(notInAnAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return all
}
