package findings

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/integration/internal/visitor"
	"github.com/muster/muster/internal/finding"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

func TestSilencedFindingIsSentOnlyAfterItsSilence(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Idle: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		hook := scenario.ServeWebhook(c, "i1")
		defer hook.Close()
		scenario.RunOnM1(ctx, c, "notify add ops --format slack --url "+hook.URL, "service create -d --name app --constraint node.labels.a==b nginx")
		o.Run(m1, "findings silence no-node-fits app --for 2m --reason ordered", 0, "no current finding")
		o.ExpectSent(hook, "service app", 0)
		o.RunWithInput("m1", "", "findings --strict", 0, `(?s)silenced +no-node-fits.*silenced until \S+: ordered`)
		o.Run(m1, "swarm health", 0, "The cluster is healthy.")
		o.RunWithInput("m1", "", "service why app --format json", 0, `(?s)"broken".*is silenced`)
		o.RunWithInput("m1", "", "findings silences", 0, `no-node-fits +service/app +2\S+ +root +ordered`)
		c.TransferLeadership(ctx)
		o.ExpectSent(hook, "service app", 0)
		o.ExpectSent(hook, "ERROR service app", 1)
		o.Run(m1, "service why app", 6, "app")
		o.Run(m1, "findings --exit-code", 6, "no-node-fits")
		if left := slices.Collect(state.Silences(c.State())); len(left) > 0 {
			c.T().Errorf("expired silences are stored: %v", left)
		}

		// A finding that was sent neither ends with a silence, nor is forgotten after it.
		scenario.RunOnM1(ctx, c, "findings silence all app --reason ordered")
		o.Run(m1, "findings --exit-code", 0, "silenced")
		o.ExpectSent(hook, "service app", 1)
		c.TransferLeadership(ctx)
		scenario.RunOnM1(ctx, c, "findings unsilence all app")
		o.Run(m1, "findings --exit-code", 6, "no-node-fits")
		o.ExpectSent(hook, "ERROR service app", 2)
		scenario.RunOnM1(ctx, c, "findings silence all app --reason ordered", "node update --label-add a=b m1")
		o.ExpectSent(hook, "ENDED service app", 1)
		o.RunWithInput("m1", "", "audit --format json", 0, `(?s)CreateSilence.*ordered.*RemoveSilence`)
		scenario.RunOnM1(ctx, c, "service rm app")
		o.ExpectSent(hook, "service app", 3)
		o.RunWithInput("m1", "", "findings silences -q", 0, `^$`)
	})
}

func TestSilenceDoesNotHideAnotherFaultOfItsService(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		c.Script("crasher", executortest.Behaviour{ExitAfter: 2 * time.Second, Exit: executor.Exit{Code: 1}})
		scenario.RunOnM1(ctx, c, "service create -q --name app nginx", "service update -d --image crasher app")
		o.AwaitFindings("rollout-paused:app")
		scenario.RunOnM1(ctx, c, "findings silence rollout-paused app --reason known")
		o.AwaitFindings("rollout-paused:app crash-loop:app")
		o.Run(m1, "service why app", 6, "app")
		scenario.RunOnM1(ctx, c, "findings silence exits-at-once app --reason known")
		o.Run(m1, "findings --exit-code", 0, "silenced")
	})
}

func TestSilencedNodeIsAMaintenanceWindow(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1, m3, w1 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["m3"], c.Nodes["w1"]
		scenario.RunOnM1(ctx, c, "service create -q --name pinned --route a.test,tls=off --constraint node.hostname==m3 nginx",
			"service create -q --name other --route b.test,tls=off --constraint node.hostname==m1 nginx",
			"findings silence all m3 --for 2h --reason disk")
		serveRequests(c, "pinned", &scenario.Outcomes{Failed: 100}, nil)
		time.Sleep(30 * time.Second)
		o.ExpectSilenced(map[string]bool{"a.test": false}) // the node still works

		scenario.RunOnM1(ctx, c, "node update --availability drain m3")
		time.Sleep(30 * time.Second)
		o.ExpectSilenced(map[string]bool{"pinned": true, "a.test": true})
		c.PowerOff(m3)
		time.Sleep(time.Minute)
		o.Run(m1, "findings --strict", 0, "node-unreachable")
		o.Run(m1, "swarm health", 0, "silenced until")
		o.Run(m1, "node why m3", 0, "is silenced")
		o.Run(m1, "service why pinned", 0, "is silenced")
		o.Run(m1, "swarm upgrade", 1, "m3")

		serveRequests(c, "other", &scenario.Outcomes{Failed: 100}, nil)
		scenario.RunOnM1(ctx, c, "service rm pinned", "service create -d --name big --reserve-memory 100GiB nginx")
		c.PowerOff(w1)
		time.Sleep(time.Minute)
		o.ExpectSilenced(map[string]bool{"m3": true, "w1": false, "b.test": false, "big": false})
		c.Restart(m3)
		c.Restart(w1)
	})
}

func TestSilencesOfANodesOwnFindings(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1, w1, w2 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["w1"], c.Nodes["w2"]
		closed := &finding.Error{Cause: whypb.Cause_CAUSE_TUNNEL_CLOSED, Evidence: finding.Harm, Text: "closed", PeerID: w2.ID}
		w1.Fault.Store(closed)
		o.AwaitFindings("tunnel-closed:w2")
		scenario.RunOnM1(ctx, c, "findings silence all w1 --reason cable")
		o.ExpectSilenced(map[string]bool{"w2": true})
		m1.Fault.Store(closed)
		time.Sleep(30 * time.Second)
		o.Run(m1, "swarm health", 1, "tunnel-closed")
		scenario.RunOnM1(ctx, c, "findings unsilence all node/w1")
		o.Run(w1, "node doctor", 1, "closed")
		scenario.RunOnM1(ctx, c, "findings silence tunnel-closed w2 --reason cable")
		o.Run(m1, "swarm health", 0, "silenced: cable")
		o.Run(w1, "node doctor", 0, "silenced\n")
		o.RunWithInput("m1", "", "service create -d --name web -p 8080:80 nginx", 0, `^\w+\n$`)
		m1.Fault.Store(nil)

		scenario.RunOnM1(ctx, c, "volume create data", "findings silence all web --reason x", "findings silence all data --reason x")
		for key, want := range map[string]bool{"service web": true, "volume data": true, "service data": false} {
			w1.Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_CONNECTIONS_FAILING, Key: key, Text: key})
			time.Sleep(30 * time.Second)
			o.ExpectSilenced(map[string]bool{"w1": want})
		}

		for _, key := range []string{"service first", "service second"} {
			w1.Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_CONNECTIONS_FAILING, Key: key, Text: key})
			time.Sleep(30 * time.Second)
			o.ExpectSilenced(map[string]bool{"w1": false})
			scenario.RunOnM1(ctx, c, "findings silence connections-failing w1 --reason x")
			o.ExpectSilenced(map[string]bool{"w1": true})
		}

		fail := func(container string) {
			w1.Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_CONTAINER_FAILING, Key: "container " + container, Text: container})
			time.Sleep(30 * time.Second)
		}
		fail("sync")
		scenario.RunOnM1(ctx, c, "findings silence container-failing sync --reason known")
		o.ExpectSilenced(map[string]bool{"w1": true})
		fail("db")
		o.ExpectSilenced(map[string]bool{"w1": false})
		scenario.RunOnM1(ctx, c, "findings unsilence container-failing sync")
		w1.Fault.Store(nil)
	})
}

func TestSilencesRejectBadInputAndSurviveARestore(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Idle: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		scenario.RunOnM1(ctx, c, "service create -q --name db nginx", "volume create db")
		for args, want := range map[string]string{
			"crashloop m1": "unknown code", "CRASH_LOOP m1": "unknown code", "starting m1": "unknown code",
			"no-quorum cluster": "cannot be silenced", "all db": "service/db, volume/db", "all m1 --for 0": "1s",
			"all m1 --for 7": "unit", "all m1 --for 367d": "366d", "all m1 --reason=": "--reason",
			"all m1 --reason \x1b[2J": "control characters", "all m1 --reason " + strings.Repeat("x", 501): "at most 500",
		} {
			o.Run(m1, "findings silence --reason x "+args, 2, want)
		}
		o.Run(m1, "findings silence --reason x all node/db", 1, "is named")
		o.Run(m1, "findings unsilence all db", 1, "0 silences match")
		scenario.RunOnM1(ctx, c, "findings silence all service/db --reason old", "findings silence all service/db --reason new")
		o.Restore("i1", o.Archive(), "--isolated", "an isolated copy")
		o.RunWithInput("i1", "", "findings silences --format {{.Subject}}:{{.Reason}}", 0, "^service/db:new\n$")
		o.Run(c.Nodes["i1"], "swarm leave --force", 0, "")
	})
}

func TestSilencesAreScopedLikeTheirSubjects(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		const create = "service create -d --constraint node.labels.a==b --label com.docker.stack.namespace="
		o, token := scenario.Operator{Cluster: c}, scenario.AddUser(ctx, c, "ci-a", "deployer,stack=a")
		ci, viewer := scenario.DialAs(c, c.Leader(), scenario.CertificateOf(c.T(), token)), scenario.ConnectUser(ctx, c, "viewer", "viewer")
		defer ci.Close()
		defer viewer.Close()
		scenario.RunOnM1(ctx, c, create+"a --name a_web --route shop.test,tls=off nginx", "volume create ledger",
			create+"b --name billing --route host=shop.test,path=/pay,tls=off nginx", "findings silence all m1 --reason private")
		foreign := strings.TrimSpace(o.RunWithInput("m1", "", "findings silence all billing --reason private", 0, ""))
		c.Leader().Warning.Store(new("a warning"))
		c.Leader().Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_LOG_DELIVERY_FAILED, Key: "service billing", Text: "lost"})
		time.Sleep(30 * time.Second)

		for _, subject := range []string{"billing", "m1", "cluster", "ledger", "shop.test", "shop.test/pay"} {
			ci.Expect(ctx, `CreateSilence code:"all" reason:"x" subject:"`+subject+`"`, "^permission denied")
		}
		viewer.Expect(ctx, `CreateSilence code:"all" reason:"x" subject:"a_web"`, "^permission denied")
		ci.Expect(ctx, `CreateSilence code:"route-failing" reason:"x" subject:"shop.test"`, scenario.Succeeds)
		ci.Expect(ctx, `RemoveSilence id:"`+foreign+`"`, "^permission denied", "!billing")
		for _, method := range []string{"ListSilences", "ListFindings", "GetHealth"} {
			viewer.Expect(ctx, method, "private")
			ci.Expect(ctx, method, scenario.Succeeds, "!private|billing")
		}

		v := visitor.New(c).SignIn("user-token=" + token.Secret())
		v.Expect("GET /health", 200, "working, with errors", "· Silence")
		v.Expect("POST /silences?code=no-node-fits&subject=service/a_web&reason=x&duration=soon", 400, "duration")
		v.Expect("POST /silences?code=no-node-fits&subject=service/a_web&reason=<i>own&duration=7d", 200)
		v.Expect("GET /health", 200, "&lt;i&gt;own", "silenced error no-node-fits", "!with errors|private")
		v.Expect("GET /silences", 200, "ci-a &lt;i&gt;own", "!private")
		for s := range state.Silences(c.State()) {
			if s.GetUser() == "ci-a" {
				v.Expect("POST /silences/remove?id="+s.GetId(), 200)
			}
		}
		v.Expect("GET /silences", 200, "No silences")
	})
}

func TestSilencedCauseHidesNoLaterOutage(t *testing.T) {
	for delay, status := range map[time.Duration]int{30 * time.Second: 0, 3 * time.Minute: 6} {
		cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
			m1, w1 := c.Nodes["m1"], c.Nodes["w1"]
			w1.Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_FORWARD_DROP, Text: "dropped"})
			scenario.RunOnM1(ctx, c, "findings silence forward-drop w1 --reason harmless")
			time.Sleep(delay)
			m1.Fault.Store(&finding.Error{Cause: whypb.Cause_CAUSE_TUNNEL_CLOSED, Text: "closed", PeerID: w1.ID})
			time.Sleep(30 * time.Second)
			scenario.Operator{Cluster: c}.Run(m1, "findings --exit-code", status, "silenced")
			m1.Fault.Store(nil)
			w1.Fault.Store(nil)
		})
	}
}

func TestWindowOfAWorkingNodeCoversNoCrashLoop(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		c.Script("crasher", executortest.Behaviour{ExitAfter: 20 * time.Second, Exit: executor.Exit{Code: 1}})
		scenario.RunOnM1(ctx, c, "service create -q --name app --route a.test,tls=off crasher", "findings silence all m1 --reason disk")
		serveRequests(c, "app", &scenario.Outcomes{Failed: 100}, nil)
		time.Sleep(2 * time.Minute)
		scenario.Operator{Cluster: c}.ExpectSilenced(map[string]bool{"app": false, "a.test": false})
	})
}

func TestSilencedErrorHidesNoWarning(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		c.Script("worker", executortest.Behaviour{ExitAfter: time.Second, Exit: executor.Exit{Code: 1}})
		scenario.RunOnM1(ctx, c, "service create -q --name app --replicas 2 --restart-condition none nginx",
			"service update -d --image worker app")
		time.Sleep(time.Minute)
		scenario.RunOnM1(ctx, c, "pause app", "findings silence rollout-paused app --reason known", "findings silence exited app --reason known")
		time.Sleep(2 * time.Minute)
		scenario.Operator{Cluster: c}.Run(c.Nodes["m1"], "findings --strict", 6, "not-ready")
		scenario.Operator{Cluster: c}.Run(c.Nodes["m1"], "findings --exit-code", 0, "rollout-paused")
	})
}
