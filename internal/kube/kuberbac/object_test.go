package kuberbac

import (
	"encoding/json"
	"testing"
)

func TestAggregationAcceptsOnlyTheOperatorsOfLabelSelectors(t *testing.T) {
	var o object
	o.Metadata.Labels = map[string]string{"tier": "2"}
	for operator, want := range map[string]bool{"NotIn": true, "Exists": true, "In": false, "Gt": false, "Unknown": false} {
		var s labelSelector
		if err := json.Unmarshal([]byte(`{"matchExpressions":[{"key":"tier","operator":"`+operator+`","values":["1"]}]}`), &s); err != nil {
			t.Fatal(err)
		}
		if o.isSelectedBy(s) != want {
			t.Errorf("%s: want %t", operator, want)
		}
	}
}
