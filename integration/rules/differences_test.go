package rules

import (
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// TestReferenceListsEveryDifference checks that the manual states each difference that the comparison with dockerd allows.
func TestReferenceListsEveryDifference(t *testing.T) {
	var allowed []struct {
		Quote string
		Match []string
	}
	if err := yaml.Unmarshal([]byte(readFile(t, "integration/nightly/docker/dockerdiff/testdata/differences.yaml")), &allowed); err != nil {
		t.Fatal(err)
	}
	_, list, _ := strings.Cut(readFile(t, "docs/reference/engine-api.md"), "\n## Differences from Docker\n")
	list, _, _ = strings.Cut(list, "\n## ")
	list = strings.Join(strings.Fields(list), " ")
	for _, d := range allowed {
		if d.Quote == "" || len(d.Match) == 0 || !strings.Contains(list, d.Quote) {
			t.Errorf("the reference does not list %q, which allows %q", d.Quote, d.Match)
		}
	}
}
