package ruleset

import (
	"testing"

	"github.com/google/nftables"
)

func TestDropperIsNamedAsInNft(t *testing.T) {
	d := Dropper{Family: nftables.TableFamilyIPv6, Table: "filter", Chain: "FORWARD"}
	if got, want := d.String(), "chain FORWARD of table ip6 filter"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
