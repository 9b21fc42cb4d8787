package provision

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/cli/internal/provision/release"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// emptyHost returns the facts of a suitable host without muster, with the given NAME=VALUE changes.
func emptyHost(changes string) facts {
	return parseFacts(strings.ReplaceAll("system=Linux machine=aarch64 kernel=6.1.0-9 time=1000 free=2000000 free_prefix=2000000 systemd=yes native=deb "+changes, " ", "\n"))
}

func TestHostChecks(t *testing.T) {
	for changes, want := range map[string]string{
		"":                                   "<nil>",
		"kernel=5.10":                        "<nil>",
		"kernel=5.4.0-150-generic":           "needs 5.10 or later",
		"kernel=4.18.0":                      "needs 5.10 or later",
		"machine=armv7l":                     "is Linux on armv7l",
		"system=FreeBSD":                     "is FreeBSD",
		"systemd=":                           "does not run systemd",
		"systemd= running=1 state=inactive":  "<nil>",
		"state=active cluster=ours":          "<nil>",
		"state=active cluster=x role=worker": "a worker of another cluster, x",
		"state=locked":                       `its state is "locked"`,
		"state=stopped":                      "does not respond",
	} {
		f := emptyHost(changes)
		if got := fmt.Sprint(cmp.Or(f.checkPlatform(), f.checkMembership("ours"))); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %q", changes, got, want)
		}
	}
}

func TestChooseFormat(t *testing.T) {
	for _, tt := range []struct{ changes, formats, want string }{
		{"", "tar.gz deb", "tar.gz <nil>"},
		{"", "deb rpm", "deb <nil>"},
		{"", "rpm", "no tarball for arm64"},
		{"program=/usr/bin/muster package=rpm", "tar.gz deb rpm", "rpm <nil>"},
		{"program=/usr/bin/muster package=deb", "tar.gz", "has no .deb for arm64"},
		{"program=/usr/local/bin/muster", "deb", "no tarball"},
		{"program=/opt/muster", "tar.gz", "replace it manually"},
		{"free=1000", "tar.gz", "has 1000KiB free"},
		{"free_prefix=1000", "tar.gz", "has 1000KiB free in /usr/local"},
		{"missing=tar", "tar.gz", "missing the commands tar"},
	} {
		format, err := emptyHost(tt.changes).chooseFormat(func(f release.Format) bool { return slices.Contains(strings.Fields(tt.formats), string(f)) })
		if got := fmt.Sprint(format, " ", err); !strings.Contains(got, tt.want) {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}

func TestProbeReportsFreeSpace(t *testing.T) {
	if f := probeLocally(t, "/missing"); f.free == 0 || f.freePrefix == 0 {
		t.Errorf("%d bytes in /var, and %d in the prefix", f.free, f.freePrefix)
	}
}

func TestSkewIgnoresTheTimeOfTheProbe(t *testing.T) {
	for from, want := range map[int64]time.Duration{970: 0, 1000: 0, 1010: 10 * time.Second, 900: 70 * time.Second} {
		if got := emptyHost("").skew(time.Unix(from, 0), time.Unix(from+30, 0)); got != want {
			t.Errorf("from %d: %s, want %s", from, got, want)
		}
	}
}

func TestFirewallRulesNameOnlyAddresses(t *testing.T) {
	peers := parseAddrs("192.0.2.1", "::ffff:192.0.2.1", "fe80::1%$(id)", "0.0.0.0", "any", "")
	got := strings.Join(ufw.allowPeers(ports{portOf("eth0:2400", 2377), portOf("2001:db8::1", 7946), 4789}, peers), "\n")
	want := `ufw allow proto tcp from 192.0.2.1 to any port 2400,7946 comment muster
ufw allow proto udp from 192.0.2.1 to any port 4789,7946,7947 comment muster
ufw allow proto tcp from fe80::1 to any port 2400,7946 comment muster
ufw allow proto udp from fe80::1 to any port 4789,7946,7947 comment muster`
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestAccountOfANodeThatNeverConnected(t *testing.T) {
	if _, err := accountOf(&clusterpb.Node{Id: "abc"}, "ops"); !strings.Contains(fmt.Sprint(err), `"muster node rm abc"`) {
		t.Errorf("got %v", err)
	}
}

func TestAccountOfANode(t *testing.T) {
	for value, want := range map[string]string{
		"": "ops@[2001:db8::1] <nil>", "me/m1:2222": "me@m1:2222 <nil>", "-oProxyCommand=id": "is not an SSH account",
	} {
		target, err := accountOf(&clusterpb.Node{
			Spec: &clusterpb.NodeSpec{Labels: map[string]string{label: value}}, Description: &clusterpb.NodeDescription{ControlAddr: "[2001:db8::1]:2377"},
		}, "ops")
		if got := fmt.Sprint(target, err); !strings.Contains(got, want) {
			t.Errorf("%q: %s, want %q", value, got, want)
		}
	}
}
