package findings

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// stagedFault is a breakage with the one finding that it causes.
type stagedFault struct {
	code string
	// subject is the finding's kind and name. why is another object whose diagnosis must name the cause.
	subject, why string
	// peer is the other end of a broken path, which may be the subject instead.
	peer  string
	stage func() error
	// fix follows the advice, which must be part of the printed remedy. Without fix, the printed commands are run.
	advice string
	fix    func() error
	// cleanUp, if set, removes the leftovers.
	cleanUp func() error
	// remote is set if only the managers can detect a node's fault.
	remote bool
}

// TestBreakages stages one fault at a time. Every view must name its cause, and a receiver must get one message. After
// the remedy, no view may name it, and the receiver must get a second message.
func TestBreakages(t *testing.T) {
	t.Parallel()
	const clusters = 4
	for shard := range clusters {
		t.Run(fmt.Sprint(shard), func(t *testing.T) {
			t.Parallel()
			c := startObservedCluster(t)
			c.addStanding("container-failing", "--health-cmd 'mkdir /once' --health-interval 3s busybox sleep 1d", c.Nodes[0], c.Nodes[2])
			for i, f := range slices.Concat(networkBreakages(c), serviceBreakages(c), clusterBreakages(c), hostBreakages(c)) {
				if i%clusters == shard {
					t.Run(f.code, func(t *testing.T) { c.check(t, f, 30*time.Second) })
				}
			}
		})
	}
}

func networkBreakages(c *observedCluster) []stagedFault {
	const subject = "node node3"
	manager, n := c.Nodes[0], c.Nodes[2]
	subnet := netip.MustParsePrefix(strings.TrimSpace(manager.MustMuster("network", "inspect", "-f", "{{(index .IPAM.Config 0).Subnet}}", "ingress")))
	inside := strings.TrimSuffix(subnet.Addr().String(), "0.0") + "200.1/24 dev eth0"
	around := netip.PrefixFrom(subnet.Addr(), subnet.Bits()-1).Masked().String() + " via " + c.Clients[0].Addr.String()
	noFirewall := c.sh(n, "nft delete table inet fw")
	var server io.Closer
	return []stagedFault{{
		code: "forward-drop", subject: subject, why: "service web", cleanUp: noFirewall,
		stage: c.sh(n, "nft 'table inet fw { chain forward { type filter hook forward priority 0; policy drop; }; }'"),
	}, {
		code: "tunnel-closed", subject: subject, why: "service web", advice: "Open the port", fix: noFirewall,
		stage: c.sh(n, "nft 'table inet fw { chain in { type filter hook input priority 0; udp dport 4789 drop; }; }'"),
	}, {
		// The firewall allows everything that a cluster needs, except for the tunnel inside WireGuard.
		code: "tunnel-closed", subject: subject, why: "service private",
		stage: func() error {
			return errors.Join(
				c.sh(manager, "muster network create --opt encrypted private; create private --mode global --network private busybox sleep 1d")(),
				c.sh(n, `nft 'table inet fw { chain in { type filter hook input priority 0; policy drop; iifname != "muwg0" accept; }; }'`)())
		},
		cleanUp: func() error { return errors.Join(noFirewall(), c.sh(manager, "muster service rm private")()) },
	}, {
		code: "mtu-too-large", subject: subject, stage: func() error { return nodes.SetSwitchMTU(n, 1400) },
		advice: "repair the path", fix: func() error { return nodes.SetSwitchMTU(n, 1500) },
	}, {
		code: "peer-unreachable", subject: subject, peer: "node2", stage: c.sh(c.Nodes[1], "ip route add blackhole "+n.Addr.String()),
		advice: "Repair the route", fix: c.sh(c.Nodes[1], "ip route del blackhole "+n.Addr.String()),
	}, {
		code: "route-diverted", subject: subject, cleanUp: c.sh(n, "ip route flush table 52"),
		stage: c.sh(n, "ip route add blackhole "+subnet.String()+" table 52; ip rule add pref 100 lookup 52"),
	}, {
		code: "subnet-conflict", subject: subject, stage: c.sh(n, "ip address add "+inside),
		advice: "ip address del", fix: c.sh(n, "ip address del "+inside),
	}, {
		code: "subnet-overlap", subject: subject, stage: c.sh(n, "ip route add "+around), advice: "remove or narrow", fix: c.sh(n, "ip route del "+around),
	}, {
		code: "not-listening", subject: subject, why: "service local",
		stage:  c.sh(manager, "create local -d -p 8113:80 --constraint node.hostname==node3 --health-cmd true --health-interval 1s busybox httpd -f -p 127.0.0.1:80"),
		advice: "listen on 0.0.0.0", fix: c.sh(manager, "update --args 'httpd -f' local"), cleanUp: c.sh(manager, "muster service rm local"),
	}, {
		code: "port-taken", subject: subject, why: "service web",
		stage: func() (err error) {
			server, err = n.Listen(c.t.Context(), ":8111")
			return err
		},
		advice: "stop the task or process", fix: func() error { return server.Close() },
	}}
}

func hostBreakages(c *observedCluster) []stagedFault {
	const subject = "node node2"
	manager, n := c.Nodes[0], c.Nodes[1]
	do := func(f func()) func() error { return func() error { f(); return nil } }
	fill, free := keepFull(c.t, n.Disk)
	return []stagedFault{{
		code: "containerd-hung", subject: subject, stage: func() error { return signalContainerd(n, unix.SIGSTOP) },
		advice: "kill containerd with SIGKILL", fix: do(n.KillContainerd),
	}, {
		code: "disk-full", subject: subject, stage: fill, advice: "Free space", fix: free,
	}, {
		code: "disk-pressure", subject: "node node1", advice: "Free space", fix: c.sh(manager, "rm state/ballast"),
		stage: c.sh(manager, "fallocate -l $(($(stat -fc '%a * %S - %b * %S / 20' state/))) state/ballast"),
	}, {
		code: "state-unwritable", subject: subject, stage: c.sh(n, "chattr +i state/"),
		advice: "writable again", fix: c.sh(n, "chattr -i state/"),
	}, {
		code: "daemon-stopped", subject: subject, remote: true, stage: do(n.KillDaemon), advice: "systemctl start muster", fix: do(n.Start),
	}, {
		code: "node-unreachable", subject: subject, remote: true, stage: do(n.Kill), advice: "Check power", fix: do(n.Start),
	}, {
		code: "clock-skew", subject: subject, remote: true, stage: func() error { return nodes.SkewClock(n, 10*time.Minute) },
		advice: "Synchronize the clock", fix: func() error { return nodes.SkewClock(n, 0) },
	}, {
		code: "certificate-expired", subject: subject, stage: func() error { return expireCertificate(n, manager) },
		advice: "muster swarm leave --force", fix: do(func() {
			n.MustMuster("swarm", "leave", "--force")
			manager.MustMuster("node", "rm", n.Name)
			c.Join(n, "worker")
		}),
	}}
}

func serviceBreakages(c *observedCluster) (list []stagedFault) {
	const job = "create $s -d --mode replicated-job --restart-condition none "
	scripts := map[string]string{
		"exited":        job + "--mount type=bind,source=$PWD,target=/host,readonly busybox test -e /host/input",
		"run-timed-out": job + "--run-timeout 1s busybox sleep 4",
		"cannot-start":  "create $s -d --mount type=bind,source=$PWD/missing,target=/data busybox sleep 1d",
	}
	for _, f := range serviceFaults(c.t, c.Clients[0], c.registryDir) {
		scripts[f.code] = f.script
	}
	const working = "update --image busybox --args 'sleep 1d' $s"
	for _, row := range []struct{ code, advice, fix string }{
		{"no-capacity", "--reserve-memory", "update --reserve-memory 8MiB $s"},
		{"no-node-fits", "--label-add", "muster node update --label-add zone=moon node1"},
		{"image-missing", "update --image", working},
		{"registry-refuses", "Check the name", working},
		{"wrong-command", "--args", working},
		{"cannot-start", "Fix the cause", "mkdir missing"},
		{"exits-at-once", "Fix the error", working},
		{"crash-loop", "service logs", "muster service logs $s 2>&1 | grep panic; " + working},
		{"out-of-memory", "Reduce its memory use", working},
		{"unhealthy", "--health-cmd", "update --health-cmd true $s"},
		{"port-taken", "mode ingress", "update --publish-rm 80 --publish-add 8112:80 $s"},
		{"volume-elsewhere", "volume move", "muster volume move data --to node3"},
		{"rollout-paused", "service rollback", "muster service rollback -d $s"},
		{"exited", "service restart", "touch input; muster service restart -d $s"},
		{"run-timed-out", "--run-timeout", "update --run-timeout 1m $s; muster service run -d $s"},
	} {
		name := fmt.Sprint("app", len(list))
		sh := func(script string) func() error { return c.sh(c.Nodes[0], "s="+name+"; "+script) }
		list = append(list, stagedFault{
			code: row.code, subject: "service " + name, stage: sh(scripts[row.code]), advice: row.advice, fix: sh(row.fix), cleanUp: sh("muster service rm $s"),
		})
	}
	return list
}

func clusterBreakages(c *observedCluster) []stagedFault {
	const day = 24 * time.Hour
	n := c.Nodes[0]
	// withCertificate runs a script with site.pem, a certificate for 90 days of which some are left.
	withCertificate := func(left time.Duration, script string) func() error {
		return func() error {
			pair, err := fleet.SelfSignedBetween("shop.test", time.Now().Add(left-90*day), time.Now().Add(left))
			if err != nil {
				return err
			}
			if err := os.WriteFile(filepath.Join(n.Dir, "site.pem"), pair, 0o600); err != nil {
				return err
			}
			return c.sh(n, script)()
		}
	}
	const addRoute = "muster secret create site site.pem; update --route-add shop.test,tls=site web"
	renew, removeRoute := withCertificate(89*day, "muster secret update site site.pem"), c.sh(n, "update --route-rm shop.test web")
	return []stagedFault{{
		code: "backup-failed", subject: "cluster",
		stage:  c.sh(n, "touch backups; muster swarm backup keygen key; muster swarm backup schedule set -R key.pub $PWD/backups || true"),
		advice: "schedule run", fix: c.sh(n, "rm backups; mkdir backups; muster swarm backup schedule run"),
	}, {
		code: "route-certificate-expiring", subject: "route shop.test", why: "service web", stage: withCertificate(day, addRoute),
		advice: "muster secret update", fix: renew, cleanUp: removeRoute,
	}, {
		// An expired certificate is rejected, but one that becomes valid in a few minutes is accepted.
		code: "route-certificate-invalid", subject: "route shop.test", why: "service web", stage: withCertificate(90*day+4*time.Minute, addRoute),
		advice: "muster secret update", fix: renew, cleanUp: removeRoute,
	}, {
		code: "route-order-failed", subject: "route example.com", why: "service web",
		stage:  c.sh(n, "muster swarm update --acme-directory https://127.0.0.1:1/dir; update --route-add example.com web"),
		advice: "tls=internal", fix: c.sh(n, "update --route-add example.com,tls=internal web"), cleanUp: c.sh(n, "update --route-rm example.com web"),
	}, {
		code: "receiver-failing", subject: "cluster", stage: c.sh(n, "muster notify add dead --heartbeat 1m --url http://127.0.0.1:1"),
		advice: "remove it", fix: c.sh(n, "muster notify rm dead"),
	}}
}
