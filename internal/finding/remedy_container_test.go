package finding

import (
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestRemedyNamesTheContainer(t *testing.T) {
	for key, want := range map[string]string{"container box": "box", "box": "box", "project shop": "CONTAINER", "a;b": "CONTAINER"} {
		got := OfNode("id", "n1", []*clusterpb.Finding{{Code: "container-failing", Key: key}})[0].GetRemedy()
		if !strings.Contains(got, "(muster logs "+want+")") || strings.Contains(got, ";") {
			t.Errorf("key %q: remedy %q, want the name %s", key, got, want)
		}
	}
}
