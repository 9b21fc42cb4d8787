package findings

import (
	"context"
	"testing"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// A task's log names its node, and only the first crash is on w1.
func TestCrashLoopKeepsItsFirstCrash(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2, Idle: 1}, func(_ context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		hook := scenario.ServeWebhook(c, "i1")
		defer hook.Close()
		c.Nodes["w1"].Runtime.Script("db", executortest.Behaviour{ExitAfter: time.Minute, Exit: executor.Exit{Code: 2}})
		c.Nodes["w2"].Runtime.Script("db", executortest.Behaviour{ExitAfter: 100 * time.Millisecond, Exit: executor.Exit{Code: 1}})
		o.Run(m1, "notify add pager --errors-only --url "+hook.URL, 0, "")
		o.Run(m1, "node update --availability pause w2", 0, "")
		o.Run(m1, "service create -q --name db -p 5432:5432 --constraint node.role==worker --restart-delay 1s db", 0, "")
		o.Run(m1, "node update --availability active w2", 0, "")
		o.Run(m1, "node update --availability pause w1", 0, "")
		time.Sleep(20 * time.Minute)

		o.RunWithInput("m1", "", "service ps db --format {{.Node}}", 0, `\A(w2\n){4}w1\n`)
		o.RunWithInput("m1", "", "service logs db", 0, "hello from w1")
		for _, why := range []string{"service why db", "task why db.1"} {
			o.RunWithInput("m1", "", why, command.ExitBroken,
				`(?s)first crash was task \w+ on w1, .* ago: exit status 2\n.*Last lines:\n  hello from w2\n\nLast lines of the first crash:\n  hello from w1\n`)
		}
		o.ExpectSent(hook, "the first crash logged: hello from w1", 1)

		// The evidence outlasts the update that ends the loop, until newer tasks fill the history.
		c.Nodes["w2"].Runtime.Script("db", executortest.Behaviour{})
		o.Run(m1, "service update -q --force db", 0, "")
		o.RunWithInput("m1", "", "service logs db", 0, "hello from w1")
		for range 4 {
			o.Run(m1, "service update -q --force db", 0, "")
		}
		o.RunWithInput("m1", "", "service ps db --format {{.Node}}", 0, `\A(w2\n){5}\z`)
	})
}

func TestRestartsInPlaceNameTheirFirstCrash(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(_ context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		m1.Runtime.Script("db", executortest.Behaviour{ExitAfter: time.Minute, Exit: executor.Exit{Code: 2}})
		o.Run(m1, "service create -q --name db -p 5432:5432 --restart-in-place --restart-delay 1s db", 0, "")
		m1.Runtime.Script("db", executortest.Behaviour{ExitAfter: 100 * time.Millisecond, Exit: executor.Exit{Code: 1}})
		time.Sleep(90 * time.Second)
		o.RunWithInput("m1", "", "service why db", command.ExitBroken, `first crash was task \w+ on m1, 3\ds ago: exit status 2\n`)

		time.Sleep(20 * time.Minute)
		o.RunWithInput("m1", "", "service why db", command.ExitBroken, `(?s)first crash was .* 20m3\ds ago: exit status 2\n.*Last lines:\n  hello from m1\n`)
	})
}

// The task is replaced twice while it waits for a restart. Only the first crash has exit status 2.
func TestInterruptedCrashLoopKeepsItsFirstCrash(t *testing.T) {
	for name, interrupt := range map[string]func(o scenario.Operator, node string){
		"lost node": func(o scenario.Operator, node string) {
			o.PowerOff(o.Nodes[node])
			time.Sleep(3 * time.Minute)
			o.Restart(o.Nodes[node])
		},
		"drain": func(o scenario.Operator, node string) {
			o.Run(o.Nodes["m1"], "node update --availability drain "+node, 0, "")
			time.Sleep(3 * time.Minute)
			o.Run(o.Nodes["m1"], "node update --availability active "+node, 0, "")
		},
	} {
		for _, flag := range []string{"", "--restart-in-place"} {
			t.Run(name+" "+flag, func(t *testing.T) {
				cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(_ context.Context, c *cluster.Cluster) {
					interruptCrashLoop(c, flag, interrupt)
				})
			})
		}
	}
}

func interruptCrashLoop(c *cluster.Cluster, flag string, interrupt func(o scenario.Operator, node string)) {
	o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
	c.Nodes["w1"].Runtime.Script("db", executortest.Behaviour{ExitAfter: time.Minute, Exit: executor.Exit{Code: 2}})
	o.Run(m1, "node update --availability pause w2", 0, "")
	o.Run(m1, "service create -q --name db -p 5432:5432 --constraint node.role==worker --restart-delay 1s "+flag+" db", 0, "")
	o.Run(m1, "node update --availability active w2", 0, "")
	for _, node := range []string{"w1", "w2"} {
		c.Nodes[node].Runtime.Script("db", executortest.Behaviour{ExitAfter: 100 * time.Millisecond, Exit: executor.Exit{Code: 1}})
	}
	time.Sleep(5 * time.Minute)
	interrupt(o, "w1")
	time.Sleep(time.Minute)
	interrupt(o, "w2")
	time.Sleep(5 * time.Minute)
	o.RunWithInput("m1", "", "service why db", command.ExitBroken, `first crash was task \w+ on w1, .* ago: exit status 2\n`)
}

// A crash soon after an update is sent before the second crash, and the finding is not sent again.
func TestNotificationQuotesTheCrashAfterAnUpdate(t *testing.T) {
	for _, flag := range []string{"--restart-in-place=false", "--restart-in-place"} {
		t.Run(flag, func(t *testing.T) {
			cluster.Run(t, cluster.Config{Managers: 1, Mixed: true, Idle: 1}, func(_ context.Context, c *cluster.Cluster) {
				o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
				hook := scenario.ServeWebhook(c, "i1")
				defer hook.Close()
				m1.Runtime.Script("db:2", executortest.Behaviour{ExitAfter: time.Minute, Exit: executor.Exit{Code: 2}})
				o.Run(m1, "notify add pager --url "+hook.URL, 0, "")
				o.Run(m1, "service create -q --name db "+flag+" db:1", 0, "")
				o.Run(m1, "service update -q --image db:2 db", 0, "")
				time.Sleep(90 * time.Second)
				o.ExpectSent(hook, "have crashed since the update; the first crash logged: hello from m1", 1)
			})
		})
	}
}

func TestNotificationDoesNotQuoteAnEarlierCrash(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2, Idle: 1}, func(_ context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		c.Nodes["w1"].Runtime.Script("db:2", executortest.Behaviour{ExitAfter: time.Minute, Exit: executor.Exit{Code: 2}})
		c.Nodes["w2"].Runtime.Script("db:2", executortest.Behaviour{ExitAfter: 7 * time.Minute, Exit: executor.Exit{Code: 3}})
		o.Run(m1, "service create -q --name db --mode global --constraint node.role==worker db:1", 0, "")
		o.Run(m1, "service update -q --image db:2 db", 0, "")
		c.Nodes["w1"].Runtime.Script("db:2", executortest.Behaviour{})
		time.Sleep(5 * time.Minute)
		hook := scenario.ServeWebhook(c, "i1")
		defer hook.Close()
		o.Run(m1, "notify add pager --url "+hook.URL, 0, "")
		time.Sleep(3 * time.Minute)
		o.ExpectSent(hook, "the first crash logged: hello from w2", 1)
	})
}
