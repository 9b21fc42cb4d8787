package rules

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// faultHeader is the first line of each table of faults.
const faultHeader = "| fault | guarantee | tests |\n"

var testName = regexp.MustCompile("`(Test\\w+)`")

// TestFaultGuaranteesNameExistingTests checks that every guarantee in FAULTS.md names an existing test.
func TestFaultGuaranteesNameExistingTests(t *testing.T) {
	page, err := os.ReadFile("../FAULTS.md")
	if err != nil {
		t.Fatal(err)
	}
	tests := map[string]bool{}
	for _, pkg := range load(t) {
		for _, file := range pkg.Files {
			for _, f := range file.Funcs {
				tests[f.Name] = true
			}
		}
	}
	_, index, found := strings.Cut(string(page), faultHeader)
	if !found {
		t.Fatalf("FAULTS.md has no table with the header %q", faultHeader)
	}
	for line := range strings.Lines(index) {
		if !strings.HasPrefix(line, "|") || line == faultHeader || strings.HasPrefix(line, "|---") {
			continue
		}
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), "|")
		names := testName.FindAllStringSubmatch(cells[len(cells)-1], -1)
		if len(cells) != 3 || len(names) == 0 {
			t.Errorf("row %q does not have the columns fault, guarantee, tests", line)
		}
		for _, name := range names {
			if !tests[name[1]] {
				t.Errorf("test %s does not exist", name[1])
			}
		}
	}
}
