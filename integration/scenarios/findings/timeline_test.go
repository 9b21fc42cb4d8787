package findings

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/proto/format"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// expectTimeline checks that the timeline has lines that match the patterns, in order. A pattern that starts with "!"
// must match no line. Columns are separated by one space.
func expectTimeline(c *cluster.Cluster, args string, patterns ...string) string {
	c.T().Helper()
	got := c.Leader().Muster(c.T().Context(), append([]string{"timeline"}, strings.Fields(args)...)...)
	all := regexp.MustCompile(` +`).ReplaceAllString(got.Out, " ")
	rest := all
	for _, want := range patterns {
		pattern, isAbsent := strings.CutPrefix(want, "!")
		re := regexp.MustCompile("(?m)" + pattern)
		at := re.FindStringIndex(rest)
		if got.Status != 0 || isAbsent && re.MatchString(all) || !isAbsent && at == nil {
			c.T().Fatalf("timeline %s: want %q in\n%s%s", args, want, got.Out, got.Err)
		}
		if !isAbsent {
			rest = rest[at[1]:]
		}
	}
	return got.Out
}

type timelineEntry struct {
	Time                             time.Time
	Kind, Name, Code, Count, EndedAt string
}

// entriesOf returns the entries of a kind.
func entriesOf(c *cluster.Cluster, args, kind string) (entries []timelineEntry) {
	c.T().Helper()
	for line := range strings.Lines(expectTimeline(c, args+" --format json")) {
		var e timelineEntry
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			c.T().Fatal(err)
		}
		if e.Kind == kind {
			entries = append(entries, e)
		}
	}
	return entries
}

func expectNear(t *testing.T, what string, got, want time.Time, tolerance time.Duration) {
	t.Helper()
	if got.Sub(want).Abs() > tolerance {
		t.Errorf("%s is listed at %s, want %s", what, got, want)
	}
}

func clockTime() string { return time.Now().Format(time.TimeOnly) }

func shopFile(web, worker string) string {
	return fmt.Sprintf(`services:
  web: {image: %q, deploy: {placement: {constraints: [node.hostname==w1]}}}
  worker: {%s, deploy: {placement: {constraints: [node.hostname==w1]}}}`, web, worker)
}

func TestTimelineOfANight(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		o, w1 := scenario.Operator{Cluster: c}, c.Nodes["w1"]
		deploy := func(web, worker string) {
			o.RunWithInput("m1", shopFile(web, worker), "stack deploy -d -c - shop", 0, "")
		}
		c.Script("web:2", executortest.Behaviour{ExitAfter: 20 * time.Minute, Exit: executor.Exit{Code: 137, OOMKilled: true}})
		c.Script("worker:2", executortest.Behaviour{ExitAfter: 3 * time.Second, Exit: executor.Exit{Code: 1}})
		deploy("web:1", "image: worker:1")
		scenario.RunOnM1(ctx, c, "service create -q --name blog --constraint node.hostname==w2 nginx")
		time.Sleep(10 * time.Minute)
		evening := clockTime()

		deploy("web:2", "image: worker:1")
		time.Sleep(65 * time.Minute)
		deploy("web:1", "image: worker:2, environment: {TOKEN: hunter2}")
		time.Sleep(20 * time.Minute)
		scenario.RunOnM1(ctx, c, "stack rollback -d --to 1 shop")
		time.Sleep(5 * time.Minute)
		afterRollback := clockTime()

		w1.Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_DISK_FULL, Text: "no space"})
		c.Nodes["w2"].Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_DISK_PRESSURE, Text: "little space"})
		time.Sleep(2 * time.Minute)
		c.TransferLeadership(ctx)
		time.Sleep(3 * time.Minute)
		w1.Fault.Store(nil)
		time.Sleep(2 * time.Minute)
		c.PowerOff(w1)
		time.Sleep(2 * time.Minute)
		c.Restart(w1)
		time.Sleep(3 * time.Minute)

		t.Log("\n" + expectTimeline(c, "--since "+evening+" shop",
			`deploy stack shop by root@m1: revision 2: web: image web:1 -> web:2$`, `rollout service shop_web update completed$`,
			`crash service shop_web until .*OOM killed.* \(3 times in 40m on w1\)$`,
			`deploy stack shop by root@m1: revision 3: .*worker: image worker:1 -> worker:2, env TOKEN$`,
			`crash service shop_worker until .*: exit status 1 \(\d+ times in .* on w1\)$`,
			`rollback stack shop by root@m1: revision 4, back to 1: worker: image worker:2 -> worker:1`,
			`resolved service shop_worker \S+ ended after 2\dm$`,
			`error node w1 disk-full: .*no space$`, `leader node m\d became the leader$`, `resolved node w1 disk-full ended after [45]m`,
			`node node w1 is down`, `reboot node w1 is up after a reboot$`,
			"!revision 1:", "!hunter2", "!blog", "!w2", "!gap", "!shop.*ongoing"))
		if crashes := entriesOf(c, "--until "+afterRollback+" shop_worker", "crash"); len(crashes) != 1 {
			t.Errorf("the crash loop has the lines %v", crashes)
		}
		expectTimeline(c, "shop_worker", `deploy service shop_worker by root@m1: created with image worker:1$`,
			`deploy service shop_worker by root@m1: image worker:1 -> worker:2, env TOKEN$`, "disk-full", "reboot", "!service shop_web")
		expectTimeline(c, "blog", `warning node w2 disk-pressure: .*\(ongoing\)$`, "!w1")
		expectTimeline(c, "node/w1", "joined the cluster", "OOM killed", "disk-full", "reboot", "!w2", "!deploy")
		expectTimeline(c, "", "the cluster was created", "revision 1: new: web, worker$", "service blog", "disk-pressure", "reboot")
		expectTimeline(c, "--until "+evening+" shop", "revision 1", "!revision 2")

		scenario.RunOnM1(ctx, c, "stack rm shop")
		time.Sleep(time.Minute)
		expectTimeline(c, "shop", "revision 2", "disk-full", `remove stack shop by root@m1: removed$`)
		expectTimeline(c, "shop_web", "OOM killed", "disk-full", "remove service shop_web")
	})
}

func TestTimelineOfAService(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1, w1 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["w1"]
		c.Script("web:bad", crashing)
		o.RunWithInput("m1", "one", "secret create key -", 0, "")
		scenario.RunOnM1(ctx, c, "service create -q --name web --secret key --route web.test,tls=off web:1", "service scale web=2",
			"service update -q --force web", "service update -q --limit-memory 64m web", "service rollback -q web")
		o.RunWithInput("m1", "two", "secret update key -", 0, "")
		time.Sleep(time.Minute)
		scenario.RunOnM1(ctx, c, "service update -d --image web:bad --update-failure-action rollback web")
		time.Sleep(2 * time.Minute)
		serveRequests(c, "web", &scenario.Outcomes{Failed: 20}, nil)
		time.Sleep(time.Minute)
		serveRequests(c, "web", &scenario.Outcomes{Served: 20}, nil)
		time.Sleep(time.Minute)
		c.Crash(w1)
		c.Restart(w1)
		time.Sleep(time.Minute)
		c.StopGracefully(w1)
		time.Sleep(5 * time.Second)
		c.Restart(w1)
		time.Sleep(time.Minute)
		scenario.RunOnM1(ctx, c, "node update --availability drain w1")
		t.Log("\n" + expectTimeline(c, "web", "created with image web:1$", `scale service web by root@m1: replicas 1 -> 2$`,
			`restart service web by root@m1: all tasks$`, `deploy .*: memory limit none -> 64MiB$`, `rollback .* by root@m1: memory limit 64MiB -> none$`,
			`deploy .*: secret key$`, `deploy .*image web:1 -> web:bad`, `crash service web`, `rollback service web image web:bad -> web:1.*rolled back: `,
			`error route web.test route-failing: `, `resolved route web.test route-failing ended after`,
			`restart node w1 its daemon has restarted$`, `its daemon has stopped$`, `is back$`, `by root@m1: availability active -> drain$`, "!reboot"))

		events := scenario.PastEvents(ctx, t, m1, "{{.Action}} {{.Actor.Attributes.code}}", "-f", "type=finding", "-f", "service=web")
		if !strings.Contains(events, "started route-failing\nended route-failing\n") {
			t.Errorf("the events of the findings are:\n%s", events)
		}
		o.Run(m1, "timeline nothing", 1, `no stack, service or node "nothing" exists or has a history`)
		o.Run(m1, "timeline node/web", 1, `no node "web" exists`)
		o.Run(m1, "timeline volume/web", 2, "the type must be stack, service or node")
		o.Run(m1, "timeline stack/", 2, "the name is empty")
		o.Run(m1, "timeline --since 1m --until 1h", 2, "must not be after until")
		o.Run(m1, "timeline --since night", 2, "must be a time such as 03:00")
		scenario.RunOnM1(ctx, c, "service create -q --name w1 nginx")
		o.Run(m1, "timeline w1", 0, "for that of the node, specify node/w1")
	})
}

func TestNewLeadersContinueAFinding(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1, LogBytes: 1}, func(ctx context.Context, c *cluster.Cluster) {
		w1 := c.Nodes["w1"]
		time.Sleep(2 * time.Minute)
		started := time.Now()
		w1.Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_DISK_PRESSURE, Text: "little space"})
		time.Sleep(time.Minute)
		c.TransferLeadership(ctx)
		w1.Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_DISK_PRESSURE, Text: "little space, because of logs"})
		time.Sleep(6 * time.Minute)
		expectTimeline(c, "w1", `disk-pressure: .*because of logs \(ongoing\)$`, "!gap")

		leader := c.Leader()
		followers, lost := c.Others(leader), time.Now()
		c.Crash(leader)
		c.Crash(followers[0])
		time.Sleep(10 * time.Minute)
		c.Restart(leader)
		c.Restart(followers[0])
		time.Sleep(3 * time.Minute)
		if gaps := entriesOf(c, "w1", "gap"); len(gaps) != 1 {
			t.Errorf("got the gaps %v", gaps)
		} else {
			expectNear(t, "the gap", gaps[0].Time, lost, 2*time.Minute)
		}
		expectTimeline(c, "w1", `\(ongoing\)$`, `gap cluster until .*: no leader for up to 1\dm`, "became the leader", "!resolved node w1 disk")

		c.Crash(c.Leader())
		w1.Fault.Store(nil)
		ended := time.Now()
		time.Sleep(2 * time.Minute)
		starts, ends := entriesOf(c, "w1", "finding"), entriesOf(c, "w1", "resolved")
		if len(starts) != 1 || len(ends) != 1 {
			t.Fatalf("got the starts %v and the ends %v", starts, ends)
		}
		expectNear(t, "the start", starts[0].Time, started, 10*time.Second)
		expectNear(t, "the end", ends[0].Time, ended, 40*time.Second)
	})
}

func TestFlappingFindingCostsFewWrites(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		for range 15 {
			c.Nodes["w1"].Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_DISK_PRESSURE, Text: "little space"})
			time.Sleep(30 * time.Second)
			c.Nodes["w1"].Fault.Store(nil)
			time.Sleep(30 * time.Second)
		}
		time.Sleep(2 * time.Minute)
		if got := scenario.PastEvents(ctx, t, c.Leader(), "{{.Action}}", "-f", "type=finding"); got != "started\nended\nstarted\nended\n" {
			t.Errorf("got the events\n%s", got)
		}
		index := c.State().Index
		if time.Sleep(5 * time.Minute); c.State().Index != index {
			t.Error("an idle cluster writes to its log")
		}
	})
}

func TestScopedUsersSeeOnlyTheirOwnHistory(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o := scenario.Operator{Cluster: c}
		c.Script("broken", crashing)
		for _, name := range []string{"shop", "bank"} {
			o.RunWithInput("m1", "services: {app: {image: broken}, web: {image: nginx}}", "stack deploy -d -c - "+name, 0, "")
		}
		scenario.RunOnM1(ctx, c, "service update -q --route-add bank.test,tls=off bank_web")
		serveRequests(c, "bank_web", &scenario.Outcomes{Failed: 20}, nil)
		c.Nodes["w1"].Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_DISK_PRESSURE, Key: "service bank_web", Text: "ledger fills \x1b[2J it"})
		time.Sleep(3 * time.Minute)
		c.Nodes["w1"].Fault.Store(nil)
		scenario.RunOnM1(ctx, c, "stack rm shop bank")
		time.Sleep(2 * time.Minute)
		expectTimeline(c, "", "bank.test", "!\x1b")

		alice, bob := scenario.ConnectUser(ctx, c, "alice", "viewer,stack=shop"), scenario.ConnectUser(ctx, c, "bob", "viewer")
		defer alice.Close()
		defer bob.Close()
		for _, call := range []string{"GetTimeline", `WatchEvents no_follow:true filters:"type=finding"`} {
			alice.Expect(ctx, call, scenario.Succeeds, "shop_app", "crash-loop", "disk-pressure", "!bank", "!ledger")
			bob.Expect(ctx, call, scenario.Succeeds, "shop_app", "bank_app", "bank.test", "ledger")
		}
		alice.Expect(ctx, `GetTimeline name:"shop"`, scenario.Succeeds, "KIND_DEPLOY", "KIND_CRASH", "KIND_RESOLVED", "KIND_REMOVE")
		alice.Expect(ctx, `GetTimeline name:"w1"`, scenario.Succeeds, "shop_app", "!bank", "!ledger")
		alice.Expect(ctx, `GetTimeline name:"bank"`, "^no stack, service or node")
		scenario.RunOnM1(ctx, c, "service create -q --name vault nginx")
		alice.Expect(ctx, `GetTimeline name:"vault"`, "^no stack, service or node")
	})
}

func TestTimelineNeedsAFinalizedUpgradeForFindings(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		c.StopGracefully(m1)
		cluster.FoundedWithFormat(m1, format.Sixth)
		c.Restart(m1)
		c.Script("broken", crashing)
		scenario.RunOnM1(ctx, c, "service create -d --name app broken")
		time.Sleep(3 * time.Minute)
		o.Run(m1, "timeline app", 0, "are not recorded until")
		expectTimeline(c, "app", "deploy", "crash", "!crash-loop")
		o.Run(m1, "swarm upgrade --finalize", 0, "")
		time.Sleep(time.Minute)
		c.PowerOff(m1)
		c.Restart(m1)
		time.Sleep(time.Minute)
		expectTimeline(c, "app", "crash-loop", "the upgrade was finalized", "reboot node m1")
	})
}

func TestElectionIsRecordedAfterAWaitingWriteOnSlowDisks(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Faults: true}, func(_ context.Context, c *cluster.Cluster) {
		o := scenario.Operator{Cluster: c}
		for _, n := range c.Nodes {
			n.Faults.Set(func(f *cluster.Condition) { f.DiskDelay = 300 * time.Millisecond })
		}
		leader := c.Leader()
		follower := c.Others(leader)[0]
		c.PowerOff(leader)
		o.RunWithInput(follower.Name, "", "service create -d --name web --replicas 0 nginx", 0, "")
		time.Sleep(time.Minute)
		expectTimeline(c, "", "deploy service web", "leader node m. became the leader")
	})
}
