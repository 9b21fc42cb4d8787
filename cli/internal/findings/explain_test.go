package findings

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/goldentest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

func TestEveryCodeHasOneMeaning(t *testing.T) {
	counts := make(map[string]int)
	for _, topic := range topics {
		for code := range topic.meanings {
			counts[code]++
		}
	}
	for number := range whypb.Cause_name {
		code := finding.Code(whypb.Cause(number))
		if number != 0 && counts[code] != 1 {
			t.Errorf("meanings.go has %d entries for %s, want 1", counts[code], code)
		}
		delete(counts, code)
	}
	for code := range counts {
		t.Errorf("meanings.go has an entry for %s, which is not a code", code)
	}
}

// TestFindingsPage checks that the page lists the meanings by topic and severity.
func TestFindingsPage(t *testing.T) {
	captions := map[clusterpb.Finding_Severity]string{finding.SeverityError: "Errors", finding.SeverityWarning: "Warnings", 0: "Only in `why`"}
	var page strings.Builder
	for _, topic := range topics {
		items := make(map[clusterpb.Finding_Severity][]string)
		for _, code := range slices.Sorted(maps.Keys(topic.meanings)) {
			severity := finding.Explain(finding.CauseOf(code)).Severity
			items[severity] = append(items[severity], fmt.Sprintf("- `%s`: %s\n", code, topic.meanings[code]))
		}
		fmt.Fprintf(&page, "\n### %s\n", topic.title)
		for _, severity := range slices.Backward(slices.Sorted(maps.Keys(items))) {
			fmt.Fprintf(&page, "\n%s:\n\n%s", captions[severity], strings.Join(items[severity], ""))
		}
	}
	goldentest.ComparePage(t, "../../../docs/reference/findings.md", page.String())
}
