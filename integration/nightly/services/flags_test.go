package services

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// probe is a shell command that runs in a task. The create field holds "service create" flags, and the created field is
// the command's expected output with those flags. The update and updated fields hold the flags and the expected output
// for "service update".
type probe struct{ command, create, created, update, updated string }

func probes() []probe {
	all := []probe{
		{"echo $0 $1", "--entrypoint /probe", "/probe", "--entrypoint /./probe --args again", "/./probe again"},
		{"sed -n 's/CapBnd:.0*//p' /proc/self/status", "--cap-drop ALL --cap-add CHOWN", "1", "--cap-add KILL --cap-drop CHOWN", "20"},
		{"cat /first /second", "--config first", "first", "--config-rm first --config-add second", "second"},
		{"echo $A $B", "--env A=1", "1", "--env-rm A --env-add B=2", "2"},
		{"grep -o '[a-z]*[.]test' /etc/resolv.conf", "--dns-search one.test", "one.test", "--dns-search-rm one.test --dns-search-add two.test", "two.test"},
		{"grep -o 'rotate\\|ndots:4' /etc/resolv.conf", "--dns-option rotate", "rotate", "--dns-option-rm rotate --dns-option-add ndots:4", "ndots:4"},
		{"grep 192.0.2 /etc/hosts", "--host one:192.0.2.1", "192.0.2.1 one", "--host-rm one --host-add two:192.0.2.2", "192.0.2.2 two"},
		{"hostname", "--hostname one", "one", "--hostname two", "two"},
		{"id -u; id -G", "--user 11:12 --group 13", "11 12 13", "--user 21:22 --group-rm 13 --group-add 23", "21 22 23"},
		{"pwd", "--workdir /etc", "/etc", "--workdir /usr", "/usr"},
		{"echo $PPID", "--init", "1", "--init=false", "0"},
		{"test -t 0; echo $?", "--tty", "0", "--tty=false", "1"},
		{`awk '$2=="/"{print substr($4,1,2)}' /proc/mounts`, "--read-only", "ro", "--read-only=false", "rw"},
		{"cat /proc/self/oom_score_adj", "--oom-score-adj 100", "100", "--oom-score-adj 200", "200"},
		{
			"cd /proc/sys/net/ipv4; cat ip_default_ttl tcp_fin_timeout", "--sysctl net.ipv4.ip_default_ttl=33", "33 60",
			"--sysctl-rm net.ipv4.ip_default_ttl --sysctl-add net.ipv4.tcp_fin_timeout=44", "64 44",
		},
		{"ulimit -a | grep -ow '333\\|444'", "--ulimit nofile=333", "333", "--ulimit-rm nofile --ulimit-add cpu=444", "444"},
		{"cd /sys/fs/cgroup; cut -d' ' -f1 cpu.max cpu/cpu.cfs_quota_us", "--limit-cpu 0.5", "50000", "--limit-cpu 0.75", "75000"},
		{"cd /sys/fs/cgroup; cat memory.max memory/memory.limit_in_bytes", "--limit-memory 64m", "67108864", "--limit-memory 32m", "33554432"},
		{"cd /sys/fs/cgroup; cat pids.max pids/pids.max", "--limit-pids 77", "77", "--limit-pids 88", "88"},
	}
	if _, err := os.Stat("/sys/fs/cgroup/memory/memory.memsw.limit_in_bytes"); err == nil { // cgroup v1 with swap accounting
		all = append(all, probe{
			"cd /sys/fs/cgroup/memory; cat memory.memsw.limit_in_bytes memory.swappiness",
			"--memory-swap 64m --memory-swappiness 10", "134217728 10", "--memory-swap 32m --memory-swappiness 20", "67108864 20",
		})
	}
	return all
}

// TestFlagsSeenFromInside checks the effects of flags from inside a task, after creation and again after an update.
func TestFlagsSeenFromInside(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 1, 1)
	n := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"))
	script := []string{"#!/bin/sh"}
	create := strings.Fields("service create -q --name app --update-monitor 0s --stop-signal KILL --config source=probe,mode=0555")
	update := strings.Fields("service update -q")
	for _, p := range probes() {
		script = append(script, fmt.Sprintf("echo $({ %s; } 2>/dev/null)", p.command))
		create, update = append(create, strings.Fields(p.create)...), append(update, strings.Fields(p.update)...)
	}
	for name, content := range map[string]string{"probe": strings.Join(script, "\n") + "\nexec sleep 1000\n", "first": "first", "second": "second"} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		n.MustMuster("config", "create", name, path)
	}
	seen := func(command []string) (lines []string) {
		n.MustMuster(command...)
		id := c.Running(n, "app")[0].ID
		c.Eventually("a line for each probe", fleet.Converge, func() error {
			out := n.MustMuster("service", "logs", "--raw", id)
			if lines = strings.Split(strings.ReplaceAll(out, "\r", ""), "\n"); len(lines) <= len(probes()) {
				return errors.New(out)
			}
			return nil
		})
		return lines
	}
	created, updated := seen(append(create, "busybox:latest")), seen(append(update, "app"))
	for i, p := range probes() {
		if created[i] != p.created || updated[i] != p.updated {
			t.Errorf("%s prints %q after %s and %q after %s, want %q and %q", p.command, created[i], p.create, updated[i], p.update, p.created, p.updated)
		}
	}
}
