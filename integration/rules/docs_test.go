package rules

import (
	"bytes"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// vagueNames lists package names that do not describe their contents.
const vagueNames = "util utils common helper helpers misc base impl data info obj types shared lib"

// TestPackageDocs checks that every package has exactly one package comment, which starts in the
// conventional way.
func TestPackageDocs(t *testing.T) {
	for _, pkg := range load(t) {
		if pkg.Name == "" || pkg.Generated() {
			continue // documented in the proto files
		}
		var docs []string
		for _, file := range pkg.Written(false) {
			if file.Doc == "" {
				continue
			}
			docs = append(docs, file.Path)
			if pkg.Name != "main" && !strings.HasPrefix(file.Doc, "Package "+pkg.Name+" ") {
				t.Errorf("the package comment in %s does not start with %q", file.Path, "Package "+pkg.Name)
			}
		}
		if len(docs) != 1 {
			t.Errorf("%s: %d files have a package comment, want 1 %q", pkg.Dir, len(docs), docs)
		}
	}
}

// TestPackageNames checks the names that importers read. A directory with only tests has no importer.
func TestPackageNames(t *testing.T) {
	for _, pkg := range load(t) {
		if pkg.Name == "" {
			continue
		}
		for _, name := range []string{pkg.Name, path.Base(pkg.Dir)} {
			if slices.Contains(strings.Fields(vagueNames), name) {
				t.Errorf("%s: the name %q is too vague", pkg.Dir, name)
			}
		}
	}
}

// maxWidth is the maximum line length in a page, except in tables and examples.
const maxWidth = 120

var link = regexp.MustCompile(`\]\(([^):#]+)(?:#[^)]*)?\)`)

// TestMarkdownWrappingAndLinks checks that text is wrapped and that links within the repository resolve.
func TestMarkdownWrappingAndLinks(t *testing.T) {
	for name, text := range pages(t) {
		example := false
		for i, line := range strings.Split(text, "\n") {
			if strings.HasPrefix(line, "```") {
				example = !example
			}
			if example || strings.HasPrefix(line, "|") {
				continue
			}
			if n := utf8.RuneCountInString(line); n > maxWidth {
				t.Errorf("%s:%d has %d characters, more than %d", name, i+1, n, maxWidth)
			}
		}
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			target := filepath.Join(root, filepath.Dir(name), m[1])
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: broken link to %s", name, m[1])
			}
		}
	}
}

// declarationLink matches a link from a function or type name to its file.
var declarationLink = regexp.MustCompile("\\[`(\\w+)`\\]\\(([^)]+\\.go)\\)")

// TestLinkedDeclarationsExist checks that a linked function or type is declared in the linked file.
// TestMarkdownWrappingAndLinks checks that the file exists.
func TestLinkedDeclarationsExist(t *testing.T) {
	for name, text := range pages(t) {
		for _, m := range declarationLink.FindAllStringSubmatch(text, -1) {
			code, err := os.ReadFile(filepath.Join(root, filepath.Dir(name), m[2]))
			if err != nil {
				continue
			}
			declared := regexp.MustCompile(`(?m)^(func (\([^)]*\) )?|type )` + m[1] + `\b`)
			if !declared.Match(code) {
				t.Errorf("%s: %s is not declared in %s", name, m[1], m[2])
			}
		}
	}
}

// pages returns the text of each Markdown page in the repository, by name.
func pages(t *testing.T) map[string]string {
	t.Helper()
	all := make(map[string]string)
	for _, name := range sourceFiles(t, "*.md") {
		text, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			t.Fatal(err)
		}
		all[name] = string(bytes.TrimSpace(text))
	}
	return all
}
