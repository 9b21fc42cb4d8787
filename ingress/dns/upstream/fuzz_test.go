package upstream

import (
	"testing"
)

// FuzzResolvConf checks that only valid addresses are accepted as servers.
func FuzzResolvConf(f *testing.F) {
	f.Add("nameserver 10.0.0.1 # a\nnameserver fe80::1%eth0\nsearch a\n")
	f.Fuzz(func(t *testing.T, s string) {
		for _, server := range parse(s) {
			if !server.IsValid() {
				t.Errorf("%q names %v", s, server)
			}
		}
	})
}
