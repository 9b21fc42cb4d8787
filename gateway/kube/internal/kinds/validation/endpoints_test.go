package validation_test

import (
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kinds"
)

func TestEndpointAddresses(t *testing.T) {
	for _, ip := range []string{"db.example.com", "0.0.0.0", "127.0.0.2", "169.254.1.1", "224.0.0.1", "010.0.0.1"} {
		check(t, kinds.Endpoints, "subsets[0].addresses[0]", cases{{"ip: " + ip, "ip Invalid"}})
		check(t, kinds.EndpointSlices, "endpoints[0]", cases{{"addresses: [" + ip + "]", "addresses[0] Invalid"}})
	}
}

func TestEndpoints(t *testing.T) {
	check(t, kinds.Endpoints, "", cases{{"", ""}, {"subsets: [{}]", "subsets[0] Required"}})
	check(t, kinds.Endpoints, "subsets[0]", cases{
		{"addresses: [{ip: '2001:db8::1', hostname: db}], ports: [{port: 80}]", ""},
		{"notReadyAddresses: [{ip: '::1', hostname: a.b}]", "notReadyAddresses[0].ip Invalid, notReadyAddresses[0].hostname Invalid"},
		{"addresses: [{ip: 192.0.2.1}], ports: [{port: 80}, {name: a, protocol: X}]", "ports[0].name Required, ports[1].port Invalid, ports[1].protocol NotSupported"},
	})
	check(t, kinds.EndpointSlices, "", cases{
		{"endpoints: [{addresses: [192.0.2.1]}], ports: [{port: 80}]", ""},
		{"addressType: null", "addressType Required"},
		{"addressType: IPv6, endpoints: [{addresses: [192.0.2.1]}, {}]", "endpoints[0].addresses[0] Invalid, endpoints[1].addresses Required"},
		{"ports: [{port: 80}, {port: 81}]", "ports[1].name Duplicate"},
	})
}
