package swarm

import "testing"

func FuzzExternalCA(f *testing.F) {
	for _, seed := range []string{"", "protocol=cfssl,url=https://ca/sign,cacert=ca.pem,profile=node", `"url=a,b",Protocol=CFSSL`, "protocol=cfssl", `"`} {
		f.Add(seed)
	}
	kind := externalCA(func(path string) ([]byte, error) { return []byte(path), nil })
	f.Fuzz(func(t *testing.T, s string) {
		if got, err := kind.Parse(s); err == nil && s != "" && (len(got) != 1 || got[0].GetUrl() == "") {
			t.Errorf("%q was parsed as %v", s, got)
		}
	})
}
