package finding

import (
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestDoctorDoesNotRecommendItself(t *testing.T) {
	for cause := range kinds() {
		found := OfNode("n", "n", []*clusterpb.Finding{{Code: Code(cause)}, {Code: Code(cause), Key: "own", Remedy: "Reboot."}})
		if standard, own := RemedyInDoctor(found[0]), RemedyInDoctor(found[1]); strings.Contains(standard, "doctor") || own != "Reboot." {
			t.Errorf("%s: got %q and %q", cause, standard, own)
		}
	}
}
