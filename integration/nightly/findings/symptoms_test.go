package findings

import (
	"fmt"
	"testing"
	"time"
)

// TestSymptomBreakages stages faults whose cause no check names. Each must be reported within a minute.
func TestSymptomBreakages(t *testing.T) {
	t.Parallel()
	c := startObservedCluster(t)
	c.addStanding("limit-reached", "--tmpfs /t:size=1m busybox sh -c 'sleep 12; cat /dev/zero >/t/f; sleep 1d'", c.Nodes[0], c.Nodes[1])
	for _, f := range symptomBreakages(c) {
		t.Run(f.code, func(t *testing.T) { c.check(t, f, time.Minute) })
	}
}

func symptomBreakages(c *observedCluster) []stagedFault {
	const subject, filter = "node node1", "nft 'table inet fw { chain c { type filter hook %s priority 0; %s; }; }'"
	const logger = "$(cut -d' ' -f1 state/logger.pid | head -n 1)"
	n, route := c.Nodes[0], "default via "+c.Clients[0].Addr.String()
	return []stagedFault{{
		code: "starts-failing", subject: subject, advice: "containerd.log", fix: c.sh(n, "chattr -i $(find state/containerd -type d -path '*overlayfs/snapshots')"),
		stage: c.sh(n, "chattr +i $(find state/containerd -type d -path '*overlayfs/snapshots'); ! create once --mode global-job --restart-condition none "+
			"--constraint node.hostname==node1 busybox true; muster service rm once"),
	}, {
		code: "connections-failing", subject: subject, advice: "check the firewall", fix: c.sh(n, "nft delete table inet fw"),
		stage: c.sh(n, fmt.Sprintf(filter, "prerouting", `iifname "mt*" tcp sport 80 drop`)),
	}, {
		code: "packet-loss", subject: "node node2", advice: "look for drops", fix: c.sh(c.Nodes[1], "nft delete table inet fw"),
		stage: c.sh(c.Nodes[1], fmt.Sprintf(filter, "input", "udp dport 4789 numgen random mod 10 < 3 drop")),
	}, {
		code: "default-route-lost", subject: subject, advice: "restore the route", fix: c.sh(n, "ip route add "+route),
		stage: c.sh(n, "ip route add "+route+`; muster node doctor || [ "$MUSTER_TEST_STANDING" = open ]; ip route del default`),
	}, {
		code: "default-route-lost", subject: subject, advice: "Check the router", fix: c.sh(n, "ip route replace "+route),
		stage: c.sh(n, "sleep 12; ip route replace default via 192.0.2.9 dev eth0 onlink"),
	}, {
		// The kernel also deletes failed neighbor entries, on a host with many neighbors.
		code: "default-route-lost", subject: subject, advice: "Check the router", fix: c.sh(n, "ip route replace "+route),
		stage: c.sh(n, "ip route replace default via 192.0.2.9 dev eth0 onlink; sleep 20; for i in $(seq 20); do ip neigh flush nud failed; sleep 1; done"),
	}, {
		code: "connections-failing", subject: subject, advice: "check the firewall", fix: c.sh(n, "nft delete table inet fw"),
		stage: c.sh(n, fmt.Sprintf(filter, "forward", "tcp dport 80 drop")),
	}, {
		code: "process-stuck", subject: subject, advice: "kill -CONT", fix: c.sh(n, "kill -CONT "+logger), stage: c.sh(n, "kill -STOP "+logger),
	}, {
		code: "process-stuck", subject: subject, advice: "kill -CONT", fix: c.sh(n, "kill -CONT $(muster inspect -f '{{.State.Pid}}' idle)"), cleanUp: c.sh(n, "muster rm --force idle"),
		stage: c.sh(n, "muster run -d --name idle busybox sleep 1d; kill -STOP $(muster inspect -f '{{.State.Pid}}' idle)"),
	}, {
		code: "mount-failing", subject: subject, advice: "findmnt", fix: c.sh(n, "mount -o remount,rw data"),
		stage:   c.sh(n, "mkdir data; mount -t tmpfs data data; muster run -d --name db -v $PWD/data:/data busybox sleep 1d; sleep 12; mount -o remount,ro data"),
		cleanUp: c.sh(n, "muster rm --force db; umount data"),
	}, {
		code: "container-failing", subject: subject, advice: "muster rm --force", fix: c.sh(n, "muster rm --force crashy"),
		stage: c.sh(n, "muster run -d --name crashy --restart always busybox sh -c 'sleep 2; exit 1'"),
	}, {
		code: "container-failing", subject: subject, advice: "muster logs", fix: c.sh(n, "muster exec sick touch /well"), cleanUp: c.sh(n, "muster rm --force sick"),
		stage: c.sh(n, "muster run -d --name sick --health-cmd 'test -e /well' --health-interval 1s busybox sleep 1d"),
	}}
}
