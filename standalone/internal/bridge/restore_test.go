package bridge

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/muster/muster/ingress/dns/names"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func TestRestoreKeepsWhatRunningContainersUse(t *testing.T) {
	inLab(t, func(l *lab) {
		l.create(&spec{Name: "app"})
		l.create(&spec{Name: "old", Options: map[string]string{optionDevice: "old0"}})
		web := container("web", nil, "app")
		web.Spec.Endpoints[0].Aliases = []string{"www"}
		web.Spec.Endpoints[0].Options = map[string]string{optionInterface: "app0", optionSysctls: "net.ipv4.conf.IFNAME.log_martians=1"}
		l.attach(web)
		l.attach(container("dead", nil, "old"))
		gateway, err := l.m.HostGateway()
		l.must(err)
		l.serve(onHost, ":81", "host")
		l.run(netnsOf(web), "ip link set app0 alias original")

		l.stop()
		l.startDaemon(names.Standalone)
		l.must(l.m.Restore(l.Context(), []*standalonepb.Container{web}))
		l.resolves(netnsOf(web), "www", addrOf(web))
		l.expect(call{"host-gateway", netnsOf(web), "tcp", gateway.String() + ":81", "host " + addrOf(web)})
		expectEqual(t, "the interface is the same", strings.Contains(l.run(netnsOf(web), "ip link show app0"), "original"), true)
		expectEqual(t, "its sysctl", l.run(netnsOf(web), "cat /proc/sys/net/ipv4/conf/app0/log_martians"), "1\n")
		expectEqual(t, "the unused bridge exists", strings.Contains(l.run(onHost, "ip link show type bridge"), "old0"), false)
	})
}

func TestRepairIsLoggedOnce(t *testing.T) {
	inLab(t, func(l *lab) {
		l.attach(container("web", nil, "bridge"))
		l.stop() // the test runs the periodic checks itself
		var logged strings.Builder
		l.m.cfg.Log = slog.New(slog.NewTextHandler(&logged, nil))
		l.run(onHost, "nft flush ruleset")
		l.m.maintain(idleTimeout)
		l.m.maintain(idleTimeout)
		expectEqual(t, "reported repairs", strings.Count(logged.String(), "another program changed the rules"), 1)
	})
}
