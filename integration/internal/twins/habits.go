package twins

import (
	"fmt"
	"time"

	"github.com/muster/muster/integration/nodes"
)

// habit is a healthy workload or a planned action that the table of integration/healthy cannot express.
type habit struct {
	// name is the service, container or node that its findings name, or their code.
	name  string
	start func(name string)
}

// scripted returns the start of a service that runs a shell script.
func (c *cluster) scripted(script string, flags ...string) func(string) {
	return func(name string) {
		args := append([]string{"service", "create", "--detach", "--stop-signal=KILL", "--name=" + name}, flags...)
		c.manager.MustMuster(append(args, "busybox", "sh", "-c", script)...)
	}
}

// container is like scripted, for a standalone container.
func (c *cluster) container(script, flag string) func(string) {
	return func(name string) {
		c.manager.MustMuster("run", "--detach", "--stop-signal=KILL", "--name="+name, flag, "busybox", "sh", "-c", script)
	}
}

// filter adds a chain to the firewall of a network namespace.
func (c *cluster) filter(in *nodes.Namespace, hook, rules string) {
	table := fmt.Sprintf("table inet own { chain c { type filter hook %s priority -300; %s; }; }", hook, rules)
	if _, err := in.Output(c.t.Context(), "nft", table); err != nil {
		c.t.Fatal(err)
	}
}

// firewalled returns the start of a service that sets up its own firewall after its node has probed it.
func (c *cluster) firewalled(rules, script string, flags ...string) func(string) {
	return func(name string) {
		c.scripted(script, append(flags, "--constraint=node.role==manager")...)(name)
		c.AwaitRunning(name, 1)
		time.Sleep(45 * time.Second)
		c.filter(nodes.NamespaceOfTask(c.manager, c.Running(c.manager, name)[0].ID), "input", rules)
	}
}

func (c *cluster) workloadHabits() []habit {
	const failsOnce = "test -e /data/ran || { touch /data/ran; exit 1; }"
	return []habit{
		{"queue-worker", c.scripted("sleep 25")},
		{"sync-loop", c.container("echo sync; sleep 8", "--restart=always")},
		{"on-demand", c.scripted("sleep 1d", "--publish=9001:80")},
		{"passive-ftp", c.scripted("httpd -f -p 21", "--publish=9021:21", "--publish=9030-9032:9030-9032")},
		{"dev-box", c.container("sleep 1d", "--publish=3000:3000")},
		{"throttled-job", c.scripted("while :; do :; done", "--limit-cpu=0.03")},
		{"late-listener", c.scripted("sleep 75; httpd -f", "--publish=9002:80")},
		{"flaky-cron", c.scripted(failsOnce, "--schedule=@every 1m", "--restart-condition=none", "--mount=src=cron,dst=/data")},
		{"abandoned", func(name string) {
			c.scripted("nc -ll -p 80 -e sleep 25", "--route=host=abandoned.test,port=80,tls=off")(name)
			c.AwaitRunning(name, 1)
			c.visit("abandoned.test:80")
		}},
		{"kill-switch", c.firewalled("policy drop", "sleep 1d")},
		{"allow-list", func(name string) {
			c.firewalled("ip saddr != "+c.Clients[0].Addr.String()+" drop", "httpd -f", "--publish=9003:80")(name)
			c.visit(name + ":9003")
		}},
		{"paused-app", func(name string) {
			c.scripted("httpd -f", "--route=host=paused-app.test,port=80,tls=off")(name)
			c.AwaitRunning(name, 1)
			c.visit("paused-app.test:80")
			c.manager.MustMuster("pause", name)
		}},
		{"maintenance", func(name string) { // only its owner can tell it from an outage
			const page = `nc -ll -p 80 -e sh -c 'read r; printf "HTTP/1.0 503 Maintenance\r\nContent-Length: 0\r\n\r\n"'`
			c.scripted(page, "--route=host=maintenance.test,port=80,tls=off")(name)
			c.AwaitRunning(name, 1)
			c.manager.MustMuster("findings", "silence", "route-failing", "maintenance.test", "--reason=planned")
			c.visit("maintenance.test:80")
		}},
	}
}

// nodeHabits uses four spare workers, which run none of the other workloads.
func (c *cluster) nodeHabits(spare []*nodes.Node) []habit {
	unplugged, repaired, laptop, rebooted := spare[0], spare[1], spare[2], spare[3]
	drained := func(n *nodes.Node, stop func()) habit {
		return habit{n.Name, func(name string) {
			c.manager.MustMuster("node", "update", "--availability=drain", "--wait", name)
			stop()
		}}
	}
	return []habit{
		drained(unplugged, unplugged.Kill),
		drained(repaired, repaired.Shutdown),
		{laptop.Name, func(name string) {
			c.manager.MustMuster("findings", "silence", "node-unreachable", name, "--reason=laptop")
			laptop.Kill()
		}},
		{rebooted.Name, func(name string) {
			c.setAvailability("active", rebooted)
			c.scripted("httpd -f", "--constraint=node.hostname=="+name, "--mount=src=db,dst=/data")("db")
			c.AwaitRunning("db", 1)
			rebooted.Shutdown()
			time.Sleep(24 * time.Second)
			rebooted.Start()
		}},
		{"port-unreachable", func(string) { // only a CDN may connect; a later reboot would drop the rule
			for _, n := range append(c.Nodes[:entryNodes:entryNodes], rebooted) {
				c.filter(&n.Namespace, "prerouting", "iifname eth0 ip saddr != "+c.Clients[0].Addr.String()+" tcp dport {80, 443} drop")
			}
		}},
	}
}
