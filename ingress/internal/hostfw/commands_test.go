package hostfw

import (
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/nftables"
)

// TestCommandsMatchTheManual covers the commands for front ends such as ufw. The tests of package ingress do not run
// those commands.
func TestCommandsMatchTheManual(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/guides/install.md")
	if err != nil {
		t.Fatal(err)
	}
	command := Chain{Hook: Forward, Manager: UFW}.AllowDevices([]string{"mu0", "mu1", "mt+", "muster0", "mb-+"})
	if !strings.Contains(string(manual), command) {
		t.Errorf("install.md does not have the command %s", command)
	}
}

func TestAllowPort(t *testing.T) {
	for want, c := range map[string]Chain{
		"ufw allow proto udp from 2001:db8::1/128 to any port 4789": {Manager: UFW},
		"firewall-cmd --permanent --add-rich-rule='rule family=ipv6 source address=2001:db8::1/128 port port=4789 protocol=udp accept' && firewall-cmd --reload": {Manager: Firewalld},
		"ip6tables-legacy -I INPUT -s 2001:db8::1/128 -p udp --dport 4789 -j ACCEPT" + transient: {
			Manager: Iptables, Legacy: true, Family: nftables.TableFamilyIPv6, Table: "filter", Name: "INPUT",
		},
	} {
		if got := c.AllowPort(netip.MustParsePrefix("2001:db8::1/128"), "udp", 4789); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

// TestDeviceNamesAreQuoted covers bridge names. Users choose these names, and root runs the command that contains them.
func TestDeviceNamesAreQuoted(t *testing.T) {
	const want = `for d in mt+ '$(a)'\''b'; do`
	if got := (Chain{Hook: Forward, Manager: UFW}).AllowDevices([]string{"mt+", "$(a)'b"}); !strings.HasPrefix(got, want) {
		t.Errorf("got %s, want the prefix %s", got, want)
	}
}

// TestCommandsEditTheSavedRules runs the commands with a stand-in for iptables, which prints its arguments.
func TestCommandsEditTheSavedRules(t *testing.T) {
	const head, tail = "*nat\nCOMMIT\n*filter\n-A INPUT -j REJECT\n", "COMMIT\n*raw\nCOMMIT\n"
	dir := t.TempDir()
	input := Chain{Manager: Iptables, Table: "filter", Name: "INPUT", Hook: Input, savedIn: filepath.Join(dir, "rules.v4")}
	forward := input
	forward.Name, forward.Hook = "FORWARD", Forward
	if err := errors.Join(os.WriteFile(input.savedIn, []byte(head+tail), 0o600), os.Symlink("/bin/echo", filepath.Join(dir, "iptables-nft"))); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	commands := []string{input.AllowClients(80), input.AllowPort(netip.MustParsePrefix("192.0.2.1/32"), "udp", 4789), forward.AllowDevices([]string{"mt+"})}
	const want = "-I INPUT -p tcp --dport 80 -j ACCEPT\n-I INPUT -s 192.0.2.1/32 -p udp --dport 4789 -j ACCEPT\n" +
		"-I FORWARD -i mt+ -j ACCEPT\n-I FORWARD -o mt+ -j ACCEPT\n"
	running, err := exec.Command("sh", "-c", strings.Join(commands, " && ")).CombinedOutput()
	if saved, _ := os.ReadFile(input.savedIn); err != nil || string(running) != want || string(saved) != head+want+tail {
		t.Errorf("%v\nrunning:\n%s\nsaved:\n%s", err, running, saved)
	}
}
