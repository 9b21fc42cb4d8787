package provision

import (
	"testing"

	nodepb "github.com/muster/muster/proto/node/v1"
)

func TestLoginAddress(t *testing.T) {
	const public = "203.0.113.10"
	several := facts{login: public, addresses: []string{"10.19.0.6", public}}
	for name, c := range map[string]struct {
		facts   facts
		request *nodepb.InitClusterRequest
		want    string
	}{
		"several addresses": {several, nil, public},
		"another port":      {several, &nodepb.InitClusterRequest{ListenAddr: "0.0.0.0:2378"}, public},
		"one address":       {facts{login: public, addresses: []string{public}}, nil, ""},
		"through a tunnel":  {facts{login: "127.0.0.1", addresses: several.addresses}, nil, ""},
		"advertise address": {several, &nodepb.InitClusterRequest{AdvertiseAddr: "eth1"}, ""},
		"listen address":    {several, &nodepb.InitClusterRequest{ListenAddr: "10.19.0.6:2377"}, ""},
		"data path address": {several, &nodepb.InitClusterRequest{DataPathAddr: "198.51.100.1"}, ""},
	} {
		if got := loginAddress(c.facts, c.request); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
