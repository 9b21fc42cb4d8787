package upgrade

import "testing"

func TestInstallObstacle(t *testing.T) {
	const own = "0.6.1-dev.10.g1a2b3c4d"
	for _, c := range []struct {
		versions []string
		overSSH  bool
		want     string
	}{
		{[]string{"0.6.0", "0.6.1-dev.9.gffffffff", own, ""}, true, ""},
		{[]string{"0.6.0", "0.6.1"}, true, "the cluster has the newer version 0.6.1"},
		{[]string{"0.6.1-dev.11.g00000000"}, true, "the cluster has the newer version 0.6.1-dev.11.g00000000"},
		{[]string{"0.6.0"}, false, "the context does not use SSH"},
	} {
		if got := installObstacle(own, c.versions, c.overSSH); got != c.want {
			t.Errorf("%q: got %q, want %q", c.versions, got, c.want)
		}
	}
}
