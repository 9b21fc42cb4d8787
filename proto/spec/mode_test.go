package spec

import (
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// TestServiceModeCannotChange checks that a replica count on a global service is an error and never
// changes its mode.
func TestServiceModeCannotChange(t *testing.T) {
	replicated, global := valid(), valid()
	makeGlobal(global)
	scaled := valid()
	scaled.GetReplicated().Replicas = 9
	tests := map[string]struct {
		was, next *clusterpb.ServiceSpec
		want      string
	}{
		"scaled":                            {replicated, scaled, ""},
		"still global":                      {global, global, ""},
		"replica count on a global service": {global, scaled, "service web is global: it has one task on each node, not a number of replicas"},
		"replicated to global":              {replicated, global, "service web is replicated and cannot become global: create another one"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			err := ValidateChange(tt.was, tt.next)
			if tt.want == "" && err != nil || tt.want != "" && (err == nil || !strings.HasPrefix(err.Error(), tt.want)) {
				t.Errorf("error = %v, want %q", err, tt.want)
			}
		})
	}
}
