package guest

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
)

// rented is a guest and the client that sets it up over SSH.
type rented struct {
	*scenario
	// program is the client, and home has its contexts and its ssh command.
	program, home string
}

// RentedServer follows the production guide on a guest that imitates a provider's image: it has Oracle's iptables
// rules, an MTU of 1450 and Ubuntu's AppArmor setting.
func RentedServer(t *testing.T) {
	t.Helper()
	if runtime.GOARCH != "amd64" {
		t.Skip("needs an amd64 host")
	}
	bin := needs.Runtime(t, "muster", "muster-builder", "muster-container", "muster-compose")
	rack := nodes.Build(t, nodes.Config{Nodes: 1, Spare: 1})
	s := &scenario{outside: serveOutside(t, rack.Clients[0]), guest: boot(t, rack, platform{"trixie", "amd64", "bin"}, t.TempDir())}
	r := rented{scenario: s, program: filepath.Join(bin, "muster"), home: t.TempDir()}
	s.wrapSSH(r.home)
	s.follow(t, []step{
		{"image", r.imitateProvider},
		{"swarm init", r.initCluster},
		{"deploy", r.deploy},
		{"exec", r.checkExecProfile},
		{"closed route port", r.closeAndReopen},
		{"reboot", r.rebootAndVisit},
	})
}

func (r rented) imitateProvider() {
	rules, err := os.ReadFile(filepath.Join(checkout.Dir(), "cli/internal/provision/testdata/rules.v4"))
	if err != nil {
		r.t.Fatal(err)
	}
	r.must("cat >/etc/iptables/rules.v4 <<'END'\n" + string(rules) + `END
		sed -e /InstanceServices/d -e 's/-p icmp/&v6/; s/icmp-host/icmp6-adm/' /etc/iptables/rules.v4 >/etc/iptables/rules.v6
		systemctl enable --now netfilter-persistent
		printf '[Match]\nOriginalName=eth0\n[Link]\nMTUBytes=1450\n' >/etc/systemd/network/10-mtu.link; ip link set eth0 mtu 1450
		echo kernel.apparmor_restrict_unprivileged_unconfined=1 | tee /etc/sysctl.d/ubuntu.conf | sysctl -p -`)
	// The bridge drops larger frames silently, but only if the sender has segmented them.
	_, errBridge := r.host.Output(r.t.Context(), "ip", "link", "set", "tap0", "mtu", "1450")
	_, errSender := r.client.Output(r.t.Context(), "ip", "link", "set", "eth0", "gso_max_segs", "1")
	if errBridge != nil || errSender != nil {
		r.t.Fatal(errBridge, errSender)
	}
	_, _ = r.ssh("-O", "exit") // the shared connection has the segment size of the old MTU
	r.await("true", "")
}

// onClient runs a command of the guide. The commands resume, so it repeats one if the emulated guest exceeds a timeout.
func (r rented) onClient(args ...string) (output string) {
	r.t.Helper()
	nodes.Eventually(r.t, strings.Join(args, " "), timeout, func() error {
		cmd := r.client.Command(r.t.Context(), r.program, args...)
		cmd.Dir, cmd.Env = testdata("shop"), []string{"HOME=" + r.home, "PATH=" + r.home + ":" + os.Getenv("PATH")}
		out, err := cmd.CombinedOutput()
		output = string(out)
		r.t.Log(output)
		return err
	})
	return output
}

func (r rented) initCluster() {
	out := r.onClient("swarm", "init", "--encrypt-data-path", "--open-firewall", "--dispatcher-heartbeat", "30s", "root@"+r.host.Addr.String())
	if !strings.Contains(out, "configuring iptables") {
		r.t.Error("iptables was not configured")
	}
}

func (r rented) deploy() {
	r.loadBusybox()
	r.onClient("stack", "deploy", "--build")
	r.visit()
}

// visit follows the redirect from port 80 to the page, which has the size of the file that the build downloaded.
func (r rented) visit() {
	for _, addr := range []netip.Addr{r.host.Addr, r.host.Addr6} {
		at := strings.TrimSuffix(netip.AddrPortFrom(addr, 0).String(), ":0")
		r.eventually("the shop at "+at, fmt.Sprint(largeSize), func() (string, error) {
			out, err := r.client.Output(r.t.Context(), "curl", "-fsSLk", "--noproxy", "*", "--max-time", "60", "--connect-to", "::"+at+":", "http://shop.example.org")
			return strings.TrimSpace(out), err
		})
	}
	r.checkClusterPortIsClosed()
}

// checkExecProfile checks that the host's profile for busybox does not attach to a process in the container.
func (r rented) checkExecProfile() {
	if got := r.muster("exec shop_web.1 cat /proc/self/attr/current"); got != "muster-default (enforce)" {
		r.t.Errorf("an exec has the AppArmor label %q", got)
	}
}

// closeAndReopen deletes the rule for port 443, and pastes the commands of the finding.
func (r rented) closeAndReopen() {
	r.awaitHealthy()
	r.must(`rule='MUSTER-INPUT -p tcp -m tcp --dport 443 -j ACCEPT'; iptables -D $rule; ip6tables -D $rule; sed -i "/$rule/d" /etc/iptables/rules.v?`)
	r.awaitOutput("route-port-closed", "findings")
	r.awaitOutput("443/tcp", "service why shop_web")
	report, _ := r.try("node doctor") // it fails because of the finding
	_, commands, _ := strings.Cut(report, "run as root:")
	r.t.Log(report)
	r.must(commands)
	r.awaitHealthy()
}

func (r rented) rebootAndVisit() {
	r.reboot()
	r.expect("cat /sys/class/net/eth0/mtu; iptables -S INPUT | grep -c REJECT", "1450\n1")
	r.visit()
	r.awaitHealthy()
}
