package standalone

import "testing"

func TestEveryAddressPoolIsChecked(t *testing.T) {
	const valid = "base=172.80.0.0/16,size=24"
	if err := CheckAddressPools([]string{valid}); err != nil {
		t.Error(err)
	}
	if err := CheckAddressPools([]string{valid, "base=172.81.0.0/16,size=8"}); err == nil {
		t.Error("a pool that is smaller than its subnets was accepted")
	}
}
