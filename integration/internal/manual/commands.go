package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/muster/muster/integration/checkout"
)

// Commands returns the first code block below a heading of a page, without prompts.
func Commands(t testing.TB, page, heading string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(checkout.Dir(), "docs", page))
	block := regexp.MustCompile("(?s)## " + regexp.QuoteMeta(heading) + "\n.*?```.*?(\n.*?)```").FindSubmatch(text)
	if block == nil {
		t.Fatalf("docs/%s has no block below %q: %v", page, heading, err)
	}
	return strings.ReplaceAll(string(block[1]), "\n# ", "\n")
}
