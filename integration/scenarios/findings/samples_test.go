package findings

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
)

// night is a cluster whose times are counted in minutes from a whole minute.
type night struct {
	scenario.Operator
	start time.Time
}

func startNight(c *cluster.Cluster) night {
	time.Sleep(wait.UntilTick(time.Minute) + time.Minute)
	return night{scenario.Operator{Cluster: c}, time.Now()}
}

func (n night) minute(m int) time.Time { return n.start.Add(time.Duration(m) * time.Minute) }

func (n night) sleepUntil(minute int, offset time.Duration) {
	time.Sleep(time.Until(n.minute(minute).Add(offset)))
}

var minuteMark = regexp.MustCompile(`@\d+`)

// expect runs a command and matches its output. In both, @N is the time of a minute.
func (n night) expect(node, line string, status int, want string) {
	n.T().Helper()
	withTimes := func(s string) string {
		return minuteMark.ReplaceAllStringFunc(s, func(mark string) string {
			d, _ := time.ParseDuration(mark[1:] + "m")
			return n.start.Add(d).UTC().Format(time.RFC3339)
		})
	}
	n.RunWithInput(node, "", withTimes(line), status, withTimes(want))
}

func fillVolume(t *testing.T, n *cluster.Node, name string, mib int) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(cluster.VolumeDir(n, name), "file"), []byte(strings.Repeat("x", mib<<20)), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestSamplesShowTheNight has a leak, a slow and failing site, a growing volume and a power cut, and reads them afterwards.
func TestSamplesShowTheNight(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2, KeepStats: true}, func(ctx context.Context, c *cluster.Cluster) {
		w1, w2, inShop := c.Nodes["w1"], c.Nodes["w2"], " --label com.docker.stack.namespace=shop"
		cluster.SetUsage(c, "web", cluster.Usage{Cores: 0.25, MemoryBytes: 100 << 20})
		scenario.RunOnM1(ctx, c, "volume create"+inShop+" data",
			"service create -q --name web --replicas 2 --limit-memory 1g --constraint node.hostname==w1 --route shop.test,tls=off"+inShop+" nginx",
			"service create -q --name db --constraint node.hostname==w2 --mount source=data,target=/data"+inShop+" postgres",
			"service create -q --name shop_other --constraint node.hostname==w1 nginx")
		n := startNight(c)
		for minute := range 40 {
			n.sleepUntil(minute, time.Millisecond)
			status, took := 200, 5*time.Millisecond
			switch {
			case minute >= 10 && minute < 15:
				took = 1500 * time.Millisecond
			case minute >= 15 && minute < 17:
				status = 502
			case minute == 18:
				fillVolume(t, w2, "data", 3)
				w2.Disk.Store(&diskspace.Usage{Size: 100 << 30, Available: 20 << 30})
			case minute >= 20:
				cluster.SetUsage(c, "web", cluster.Usage{Cores: 0.25, MemoryBytes: uint64(minute-9) * 10 << 20})
			}
			w1.Requests.Add(c.Service("web"), "shop.test", 40, status, took)
			c.Nodes["m1"].Requests.Add(c.Service("web"), "shop.test", 20, status, took)
		}
		n.sleepUntil(40, 10*time.Second)
		c.PowerOff(w2)
		n.sleepUntil(44, 0)
		n.expect("m1", "service stats --since @0 db", 0, `db +\w+ .* gap \(node w2: it is down\)\n.*warning: a gap from .*: node w2: it is down`)
		n.sleepUntil(44, 50*time.Second)
		c.Restart(w2)
		c.StopGracefully(w1)
		c.Restart(w1)
		n.sleepUntil(50, 10*time.Second)

		n.expect("m1", "route stats --since @0 --until @40 --format {{.From}},{{.Requests}},{{.Rate}},{{.Errors}},{{.P95}} shop.test", 0,
			`^@0,600,1.00/s,0,7.8ms\n@10,300,1.00/s,0,2.0s\n@15,120,1.00/s,120,7.8ms\n@17,1380,1.00/s,0,7.8ms\n$`)
		n.expect("m1", "node stats --since @0 --until @40 --format {{.Name}},{{.From}},{{.Tasks}},{{.CPUPerc}},{{.MemBytes}},{{.MemLimitBytes}} w1", 0,
			`^web,@0,2,50.00%,209715200,1073741824\nweb,@20,`)
		n.expect("m1", "volume stats --since @0 --format {{.Node}},{{.From}},{{.DiskBytes}},{{.Gap}} data", 0,
			`^w2,@0,0,false\nw2,@18,3145728,false\nw2,@40,\d*,true\n(w2,@41,,true\n)?w2,@45,3145728,false\n.*a gap from .*: node w2: it has no samples\n$`)
		n.expect("m1", "stats --since @0 --until @40 --format json w2", 0, `"DiskPerc":"80.0%".*"From":"@18".*"Kind":"disk"`)
		n.expect("m1", "stats --since @42 --until @47 --step 2m --format {{.Kind}},{{.Tasks}} web", 0, `^(service,2\n){3,4}(route,\n){3,4}`)
		n.expect("m1", "stack stats --since 2h shop", 0, `(?s)^SERVICE .*\nweb .*\ndb .*\n\nROUTE .*\nshop.test/ .*\n\nVOLUME .*\ndata +w2 `)
		if out := n.RunWithInput("m1", "", "stack stats shop", 0, "web"); strings.Contains(out, "shop_other") {
			t.Errorf("a service without a stack is shown in a stack:\n%s", out)
		}
		n.expect("m1", "stats --since 2h", 0, `(?s)^SERVICE .*\nROUTE .*\nDISK .*\nVOLUME `)
		n.expect("m1", "service stats "+c.Service("db").GetId()[:12], 0, `\ndb `)
		n.expect("w1", "stats --since 2h self", 0, `\nweb `)
		n.expect("w1", "stats --since 2h", 1, "this node is a worker")

		scenario.RunOnM1(ctx, c, "service rm web")
		n.expect("m1", "stack stats shop", 0, `(?s)\nweb \(removed\) .*\nshop.test/ \(removed\) `)
		if err := os.RemoveAll(cluster.SampleDir(w1)); err != nil {
			t.Fatal(err)
		}
		n.sleepUntil(52, 10*time.Second)
		n.expect("m1", "service stats --since @0 --format {{.From}},{{.Gap}} shop_other", 0, `^@0,true\n(.*,true\n)*@50,false\n`)
		c.PowerOff(w2)
		time.Sleep(time.Minute)
		scenario.RunOnM1(ctx, c, "node rm --force w2")
		n.expect("m1", "service stats --since @0 db", 0, `gap \(node w`)
		n.expect("m1", "service stats --since @0 db", 0, `node w2: it has left the cluster`)
	})
}

func TestSamplesRejectBadInput(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true, KeepStats: true}, func(ctx context.Context, c *cluster.Cluster) {
		scenario.RunOnM1(ctx, c, "service create -q --name web nginx")
		n := startNight(c)
		for line, want := range map[string]string{
			"service stats --since 1h --until 2h":  "is before since",
			"service stats --since @5":             "is in the future",
			"service stats --since 9d --until 8d":  "kept for a week",
			"service stats --step 90s":             "must be whole minutes",
			"service stats --format {{.Size}}":     "no field .Size",
			"route stats --window 1m --since 1h":   "cannot be combined",
			"route logs --follow --until 1h":       "cannot be combined",
			"stats --since 2h web m1":              "either services or nodes",
			"stats --since 2h web.1":               "the history of a task lasts an hour",
			"stats --since 30m --step 2h":          "from 10s to 1h",
			"volume stats --since half-past-three": "must be a time",
		} {
			n.expect("m1", line, 2, want)
		}
		for _, command := range []string{"service stats", "stack stats", "volume stats", "node stats", "route stats --since 1h", "stats --since 2h"} {
			n.expect("m1", command+" nothing", 1, `"nothing"`)
		}
	})
}

// TestSamplesStayInScope removes a team's objects, and gives their names to another team.
func TestSamplesStayInScope(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, KeepStats: true}, func(ctx context.Context, c *cluster.Cluster) {
		ids := make(map[string]string)
		for i, team := range []string{"red", "blue"} {
			label := " --label com.docker.stack.namespace=" + team
			cluster.SetUsage(c, "web", cluster.Usage{MemoryBytes: uint64(i+1) << 20})
			scenario.RunOnM1(ctx, c, "volume create"+label+" data", "service create -q --name web --mount source=data,target=/data --route a.test,tls=off"+label+" nginx")
			ids[team] = c.Service("web").GetId()
			fillVolume(t, c.Nodes["w1"], "data", 3+i)
			c.Nodes["w1"].Requests.Add(c.Service("web"), "a.test", 71+i, 200, time.Millisecond)
			time.Sleep(3 * time.Minute)
			if team == "red" {
				scenario.RunOnM1(ctx, c, "service rm web")
				time.Sleep(30 * time.Second)
				scenario.RunOnM1(ctx, c, "volume rm data")
				time.Sleep(30 * time.Second)
			}
		}
		marks := map[string][]string{
			"red":  {ids["red"], `peak_memory_bytes:\s*1048576`, `disk_bytes:\s*3145728`, `requests:\s*71`},
			"blue": {ids["blue"], `peak_memory_bytes:\s*2097152`, `disk_bytes:\s*4194304`, `requests:\s*72`},
			"none": nil,
		}
		for team, own := range marks {
			user := scenario.ConnectUser(ctx, c, team, "viewer,stack="+team)
			patterns := []string{scenario.Succeeds}
			for other, foreign := range marks {
				if other != team && foreign != nil {
					patterns = append(patterns, "!"+strings.Join(foreign, "|"))
				}
			}
			user.Expect(ctx, `GetHistory selector{stacks:"red" stacks:"blue"}`, append(patterns, own...)...)
			user.Expect(ctx, `GetHistory selector{services:"web" volumes:"data"}`, append(patterns, own...)...)
			user.Expect(ctx, "GetHistory", append(patterns, own...)...)
			user.Expect(call.To(ctx, c.Nodes["w1"].ID), `GetHistory node_ids:"`+c.Nodes["w1"].ID+`"`, patterns...)
			user.Close()
		}
	})
}
