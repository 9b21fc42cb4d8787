package cidr

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

func TestMerge(t *testing.T) {
	for given, want := range map[string]string{
		"10.0.0.0/23 10.0.2.0/24 10.0.3.0/24": "[10.0.0.0/22]",
		"10.0.1.0/24 10.0.2.0/24":             "[10.0.1.0/24 10.0.2.0/24]",
		"10.0.0.0/24 10.0.1.0/25":             "[10.0.0.0/24 10.0.1.0/25]",
		"fd00::/64 fd00:0:0:1::/64":           "[fd00::/63]",
	} {
		var list []netip.Prefix
		for p := range strings.FieldsSeq(given) {
			list = append(list, netip.MustParsePrefix(p))
		}
		if got := fmt.Sprint(Merge(list)); got != want {
			t.Errorf("%s: got %s, want %s", given, got, want)
		}
	}
}
