package provision

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/needs"
)

const rejectInput = "-A INPUT -j REJECT --reject-with icmp-host-prohibited\n"

// iptablesHost is a directory with saved rules.
type iptablesHost struct {
	*testing.T
	dir string
}

// newIptablesHost saves Oracle's rules for IPv4, with rejectInput replaced, and a DROP policy for IPv6.
func newIptablesHost(t *testing.T, end string) iptablesHost {
	t.Helper()
	needs.Root(t, "network namespaces")
	needs.Programs(t, "iptables", "nft", "unshare")
	h := iptablesHost{t, t.TempDir()}
	oracle, err := os.ReadFile("testdata/rules.v4")
	err4 := os.WriteFile(filepath.Join(h.dir, "rules.v4"), []byte(strings.Replace(string(oracle), rejectInput, end, 1)), 0o640)
	err6 := os.WriteFile(filepath.Join(h.dir, "rules.v6"), []byte("*filter\n:INPUT DROP [0:0]\nCOMMIT\n"), 0o640)
	if err := errors.Join(err, err4, err6); err != nil {
		t.Fatal(err)
	}
	return h
}

// try runs a script in a new network namespace, in which the function boot loads the saved rules.
func (h iptablesHost) try(script string) (string, error) {
	const setup = `saved_file() { [ ! -f rules.v$1 ] || echo rules.v$1; }
		boot() { iptables-restore <rules.v4; ip6tables-restore <rules.v6; }
		list() { iptables -S; ip6tables -S; }
	`
	cmd := exec.Command("unshare", "--net", "sh", "-ec", withIptables(setup+script))
	cmd.Dir = h.dir
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (h iptablesHost) run(script string) string {
	h.Helper()
	out, err := h.try(script)
	if err != nil {
		h.Fatalf("%v\n%s", err, out)
	}
	return out
}

// openAll returns the command that "node add" runs on a new node.
func openAll() string {
	own, peers := ports{2377, 7946, 4789}, []netip.Addr{netip.MustParseAddr("192.0.2.11"), netip.MustParseAddr("2001:db8::11")}
	return "open_iptables " + quote(strings.Join(slices.Concat(iptablesDeviceRules(own), iptablesPeerRules(own, peers)), "\n")) + "\n"
}

func TestIptablesRulesAreCompleteAndLast(t *testing.T) {
	h := newIptablesHost(t, rejectInput)
	running := h.run("boot;" + openAll() + "list")
	for _, want := range []string{
		"--dport 22 -j ACCEPT\n-A INPUT -j MUSTER-INPUT\n" + rejectInput, "-A FORWARD -j MUSTER-FORWARD\n-A FORWARD -j REJECT",
		"-A MUSTER-FORWARD -o mb-+ -j ACCEPT", "-A MUSTER-INPUT -p tcp -m tcp --dport 80 -j", "-A MUSTER-INPUT -p tcp -m tcp --dport 443 -j",
		"-i muwg0 -p udp -m multiport --dports 4789,7946,7947", "-s 192.0.2.11/32 -p tcp -m multiport --dports 2377,7946", "-s 2001:db8::11/128 -p udp",
	} {
		if !strings.Contains(running, want) {
			t.Errorf("%q is missing:\n%s", want, running)
		}
	}
	saved := h.run("cat rules.v?")
	for stage, script := range map[string]string{"after a reboot": "boot; list", "after a repetition": "boot;" + openAll() + "list"} {
		if got := h.run(script); got != running {
			t.Errorf("%s:\n%s\nwant:\n%s", stage, got, running)
		}
	}
	if got := h.run("cat rules.v?; stat -c %a *"); got != saved+"640\n640\n" {
		t.Errorf("the files have changed:\n%s", got)
	}
	if got := h.run("boot; iptables-save -c >rules.v4;" + openAll() + "boot; list"); got != running {
		t.Errorf("after the user has saved the rules:\n%s", got)
	}
}

func TestUnsavedIptablesRulesStayAsTheyAre(t *testing.T) {
	h := newIptablesHost(t, rejectInput)
	const unsaved = `iptables -I INPUT -p tcp --dport 2222 -j ACCEPT; iptables -N DOCKER-USER; iptables -I FORWARD -j DOCKER-USER
		iptables -N f2b-web; iptables -I INPUT -p tcp -m multiport --dports 80,443 -j f2b-web; iptables -I INPUT -p tcp --dport 80 -j ACCEPT;`
	running, saved := h.run("boot;"+unsaved+openAll()+"list"), h.run("cat rules.v4")
	for _, word := range []string{"2222", "DOCKER-USER", "f2b-web"} {
		if !strings.Contains(running, word) || strings.Contains(saved, word) || !strings.Contains(saved, "MUSTER-INPUT -p tcp -m tcp --dport 80") {
			t.Errorf("%s: running:\n%s\nsaved:\n%s", word, running, saved)
		}
	}
}

func TestIptablesRulesOfTheAdministratorTakePrecedence(t *testing.T) {
	const jump = "-A INPUT -j MUSTER-INPUT\n"
	for name, tt := range map[string]struct{ end, beforeJump, afterJump, restricted string }{
		"rules after the REJECT": {rejectInput + "-A INPUT -s 192.0.2.0/24 -p tcp --dport 80 -j ACCEPT\n", "", rejectInput, ""},
		"a block list":           {"-N bans\n-A bans -s 192.0.2.1 -j DROP\n-A INPUT -j bans\n" + rejectInput, "-j bans\n", rejectInput, ""},
		"a rate limit":           {"-N flood\n-A flood -m limit -j RETURN\n-A flood -j DROP\n-A INPUT -p tcp --syn -j flood\n" + rejectInput, "-j flood\n", "", ""},
		"a chain that drops":     {"-N deny\n-A deny -j DROP\n-A INPUT -j LOG\n-A INPUT -j deny\n", "", "-A INPUT -j LOG\n", ""},
		"a reset for TCP":        {"-A INPUT -p tcp -j REJECT --reject-with tcp-reset\n" + rejectInput, "", "-A INPUT -p tcp -j REJECT", ""},
		"a policy":               {"-P INPUT DROP\n-A INPUT -m state --state INVALID -j DROP\n", "INVALID -j DROP\n", "", ""},
		"a CDN":                  {"-A INPUT -s 192.0.2.0/24 -p tcp -m multiport --dports 443,8080 -j ACCEPT\n" + rejectInput, "", rejectInput, "443"},
		"a CDN after a device":   {"-A INPUT -i eth1 -j DROP\n-A INPUT -s 192.0.2.0/24 -p tcp --dport 443 -j ACCEPT\n" + rejectInput, "", "", "443"},
		"all but one device":     {"-A INPUT ! -i lo -j DROP\n", "", "-A INPUT ! -i lo -j DROP\n", ""},
	} {
		h := newIptablesHost(t, tt.end)
		for _, got := range []string{h.run("boot;" + openAll() + "list"), h.run("boot; list")} {
			isOpen := func(port string) bool { return strings.Contains(got, "MUSTER-INPUT -p tcp -m tcp --dport "+port) }
			if !strings.Contains(got, tt.beforeJump+jump+tt.afterJump) || !isOpen("80") || isOpen("443") == (tt.restricted == "443") {
				t.Errorf("%s:\n%s", name, got)
			}
		}
	}
}

func TestInvalidSavedRulesChangeNothing(t *testing.T) {
	h := newIptablesHost(t, rejectInput)
	before := h.run("sed -i 's/^COMMIT/-A INPUT --typo\\n&/' rules.v6; tail -n 99 *")
	if out, err := h.try(openAll()); err == nil || !strings.Contains(out, "rules.v6 cannot be loaded") || h.run("tail -n 99 *") != before {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestOpenFirewallIsNeverSilentlyWithoutEffect(t *testing.T) {
	const nft = "rm rules.*; nft 'table inet f { chain c { type filter hook input priority 0; %s; }; }';"
	for setup, want := range map[string]string{
		"boot;":       "",
		"rm rules.*;": "found no firewall",
		"rm rules.*; iptables -N DOCKER-USER; iptables -P FORWARD DROP;": "found no firewall",
		strings.Replace(nft, "%s", "tcp dport 7946 drop", 1):             "found no firewall",
		"boot; rm rules.*;":                                                  "unsaved iptables rules reject new connections",
		strings.Replace(nft, "%s", "policy drop", 1):                         "nftables rules reject new connections",
		strings.Replace(nft, "%s", "tcp dport 22 accept; counter reject", 1): "nftables rules reject new connections",
		strings.Replace(nft, "%s", "policy drop; tcp dport 7946 accept", 1):  "warning: the firewall is left unchanged",
	} {
		found := firewall(strings.TrimSpace(newIptablesHost(t, rejectInput).run(setup + "other_firewall 2>/dev/null")))
		if found.isConfigurable() != (want == "") {
			t.Errorf("%s: found %q", setup, found)
		} else if want != "" {
			var stderr strings.Builder
			p := &provisioner{env: &command.Env{Err: &stderr}, Options: Options{openFirewall: new(true)}}
			err := p.configureFirewall(t.Context(), &host{facts: facts{firewall: found}}, nil)
			if isError := strings.Contains(want, "reject"); (err != nil) != isError || !strings.Contains(fmt.Sprint(err, stderr.String()), want) {
				t.Errorf("%s: got %v and %q, want %q", setup, err, stderr.String(), want)
			}
		}
	}
}

// TestSavedRejectOverridesUFW covers a user who has enabled ufw on Oracle's image. Installing ufw may also remove
// iptables-persistent, whose files then stay but have no effect.
func TestSavedRejectOverridesUFW(t *testing.T) {
	h := newIptablesHost(t, rejectInput)
	const probe = "ufw() { echo 'Status: active'; }; systemctl() { :; }; iptables -P INPUT DROP; set -- /missing.sock /missing\n"
	for setup, want := range map[string]firewall{"boot;": iptables, "": ufw} {
		if got := parseFacts(h.run(setup + probe + probeScript)).firewall; got != want {
			t.Errorf("after %q: found %q, want %q", setup, got, want)
		}
	}
}
