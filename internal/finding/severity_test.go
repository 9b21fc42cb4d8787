package finding

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestKindDecidesWhichEvidenceCounts(t *testing.T) {
	for _, tt := range []struct {
		code     string
		evidence Evidence
		want     clusterpb.Finding_Severity
	}{
		{"crash-loop", 0, SeverityError},
		{"crash-loop", Unproven, SeverityWarning},
		{"out-of-memory", Unproven | StillWorks, SeverityError},
		{"out-of-memory", Expected, SeverityWarning},
		{"host-shut-down", Expected | Harm, SeverityError},
		{"task-stuck", Harm.If(false), SeverityWarning},
		{"task-stuck", Harm | Expected, SeverityError},
		{"image-outdated", Harm, SeverityWarning},
		{"from-a-newer-version", Harm, SeverityWarning},
	} {
		if got := SeverityOf(CauseOf(tt.code), tt.evidence); got != tt.want {
			t.Errorf("%s with evidence %b: got %s, want %s", tt.code, tt.evidence, got, tt.want)
		}
	}
}
