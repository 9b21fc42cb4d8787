package access

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/muster/muster/dispatcher/listen"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/integration/internal/visitor"
	"github.com/muster/muster/internal/goldentest"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/userkey"
	"github.com/muster/muster/raftstore/state"
)

// TestEveryMethodEnforcesItsRole calls each method with each role. The golden file lists the methods open to
// non-admins, for review. The calls verify that the servers enforce the listed roles.
func TestEveryMethodEnforcesItsRole(t *testing.T) {
	var lines []string
	scenario.ForEachMethod(func(name string, rule call.Rule) {
		if p := access.Permission(rule.Permission); p != "" {
			if _, err := access.ParsePermission(p.Verb(), p.Kinds()[0]); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			lines = append(lines, fmt.Sprintf("%-11s %-15s %s\n", access.RoleName(p.Role()), p, name))
		}
	})
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, "admin") })
	slices.Sort(lines)
	goldentest.Compare(t, "roles.golden", strings.Join(lines, ""))

	cluster.Run(t, cluster.Config{Managers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		for i, role := range []string{"", "viewer", "deployer", "operator", "operator,label=a=b", "network-user", "admin"} {
			name := fmt.Sprint("user", i)
			conn := scenario.DialAs(c, c.Leader(), scenario.CertificateOf(t, scenario.AddUser(ctx, c, name, strings.Fields(role)...)))
			u, _ := state.UsersOf(c.State()).Named(name)
			scenario.ForEachMethod(func(method string, rule call.Rule) {
				p := access.Permission(rule.Permission)
				// Users cannot call the kube.v1 methods directly; TestKubeDocuments covers those methods.
				allowed := access.Check(u, p) == nil && !strings.HasPrefix(method, "/kube.v1.")
				if allowed && rule.Write && !p.PerObject() {
					return // skip the call, because it would really rotate the root CA or transfer leadership
				}
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				err := scenario.CallMethod(ctx, conn, method, withRequiredFields(dynamicpb.NewMessage(call.Describe(method).Input())).Interface())
				rejected := errdefs.IsPermissionDenied(err) && !regexp.MustCompile("covers it|debug container").MatchString(err.Error())
				if rejected == allowed {
					t.Errorf("%s as %q: %v; allowed: %v", method, role, err, allowed)
				}
			})
			conn.Close()
		}
	})
}

func TestScopesAreEnforcedEverywhere(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 2, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		t := c.T()
		for _, name := range []string{"mine", "theirs"} {
			label := " --label com.docker.stack.namespace=" + name + " "
			c.Leader().MusterWith(ctx, "x", strings.Fields("config create"+label+name+" -")...)
			scenario.RunOnM1(ctx, c, "network create --attachable"+label+name, "volume create"+label+name,
				strings.ReplaceAll("service create -d --name X --network X --config X --mount source=X,target=/data"+label+"nginx", "X", name))
			c.Eventually("its task", func() bool { return len(c.Serving(name)) == 1 })
		}
		token := scenario.AddUser(ctx, c, "alice", "operator,stack=mine")
		alice := scenario.DialAs(c, c.Others(c.Leader())[0], scenario.CertificateOf(t, token))
		defer alice.Close()
		onWorker := call.To(ctx, c.Nodes["w1"].ID)

		for _, line := range []string{
			"ListServices", "ListTasks", "ListStacks", "ListNetworks", "ListVolumes", "ListFiles kind:FILE_KIND_CONFIG", "ListStats", "ListContainers",
			"WatchEvents no_follow:true", `WatchEvents no_follow:true tail:1 filters:"type=service"`,
		} {
			alice.Expect(onWorker, line, scenario.Succeeds, "mine", "!theirs|alice")
		}
		alice.Expect(ctx, "ListNodes", scenario.Succeeds, "!theirs")
		alice.Expect(ctx, `GetNetwork network:"ingress"`, scenario.Succeeds, "!theirs")
		alice.Expect(ctx, `Why kind:KIND_NODE name:"w1"`, "viewer without a scope")

		of := func(name string) *strings.Replacer {
			id := c.Service(name).GetId()
			return strings.NewReplacer("NAME", `"`+name+`"`, "SERVICE_ID", `"`+id+`"`, "PREFIX", `"`+id[:12]+`"`, "TASK_ID", `"`+c.Serving(name)[0].GetId()+`"`)
		}
		mine, theirs := of("mine"), of("theirs")
		denied := func(ctx context.Context, line string) {
			t.Helper()
			if strings.Contains(line, "NAME") {
				alice.Expect(ctx, theirs.Replace(line), scenario.OutOfScope, "theirs")
			} else {
				alice.Expect(ctx, theirs.Replace(line), scenario.OutOfScope, "!theirs")
			}
		}
		network, _ := c.State().NetworkByName("theirs")
		config, _ := c.State().FileByName(file.Config, "theirs")
		for _, line := range []string{
			`GetNetwork network:"` + network.GetId() + `"`, `ConnectTask task:"mine.1" network:"` + network.GetId() + `"`,
			`GetFile kind:FILE_KIND_CONFIG file:"` + config.GetId() + `"`, "FindContainer target:TASK_ID", "FollowService service:PREFIX",
		} {
			denied(ctx, line)
		}
		alice.Expect(ctx, theirs.Replace(`CheckAccess verb:"read" kind:"service" name:PREFIX`), "covers it", "!theirs")
		for _, line := range []string{
			"GetService service:NAME", "GetService service:PREFIX", "ExplainService service:SERVICE_ID", "GetTask task:TASK_ID",
			"GetStack stack:NAME", "GetStackSource stack:NAME", "GetNetwork network:NAME", "GetVolume name:NAME", "GetFile kind:FILE_KIND_CONFIG file:NAME",
			"SubscribeLogs service_ids:SERVICE_ID options{}", "SubscribeLogs task_ids:TASK_ID options{}",
			"Why kind:KIND_SERVICE name:NAME", "Why kind:KIND_TASK name:TASK_ID", "FindContainer target:NAME", "LocateContainer name:TASK_ID",
			"ScaleService service:NAME replicas:1", `UpdateVolume name:NAME add_labels{key:"a" value:"b"}`,
			`UpdateService service:NAME plan:true spec{name:NAME labels{key:"com.docker.stack.namespace" value:"mine"} replicated{} task{containers{image:"nginx"}}}`,
		} {
			alice.Expect(ctx, mine.Replace(line), scenario.Succeeds)
			denied(ctx, line)
		}
		for _, line := range []string{
			`OpenSession start{container_id:TASK_ID exec{command{args:"hostname"}}}`, `ReadArchive container_id:TASK_ID path:"/etc" name:"etc"`,
			"ListProcesses container_id:TASK_ID", "ReadLog container_id:TASK_ID options{}", "PauseTask task_id:TASK_ID",
		} {
			alice.Expect(onWorker, mine.Replace(line), scenario.Succeeds)
			denied(onWorker, line)
		}
		for _, line := range []string{
			"ForwardPort container_id:TASK_ID port:80", `WriteArchive container_id:TASK_ID path:"/"`, `KillContainer container_id:TASK_ID signal:"KILL"`,
			"FollowService service:NAME", "RemoveService service:PREFIX", "RollbackService service:NAME", "RestartTask task:TASK_ID", "StopTask task:TASK_ID", "RemoveStack stack:NAME",
			"BackupVolume name:NAME", "RestoreVolume name:NAME", `MoveVolumes names:"none" names:NAME node:"m1"`, `ConnectTask network:NAME task:"mine.1"`,
			"Apply stack:NAME plan:true objects{}", `Apply stack:"mine" plan:true objects{volumes{spec{name:NAME}}}`,
			`Apply stack:"mine" objects{services{spec{name:"mine_2" replicated{} task{containers{image:"nginx"} networks{network:NAME}}}}}`,
		} {
			denied(onWorker, line)
		}
		alice.Expect(onWorker, mine.Replace(`OpenSession start{container_id:TASK_ID exec{command{args:"sh" privileged:true}}}`), "role admin")
		alice.Expect(onWorker, mine.Replace(`OpenSession start{container_id:TASK_ID debug{}}`), "role admin")

		t.Log("the identity that a caller claims for itself is ignored")
		bossToken := scenario.AddUser(ctx, c, "boss", "admin")
		forged, _ := call.Forward(call.NewContext(ctx, call.Principal{Kind: call.Person, User: "boss", CredentialID: bossToken.ID(), ClusterID: c.State().Cluster().GetId()}))
		alice.Expect(call.AsPerson(forged, bossToken.ID(), ""), "ListUsers", "role admin")
		alice.Expect(call.To(forged, c.Nodes["w1"].ID), theirs.Replace("ListProcesses container_id:TASK_ID"), scenario.OutOfScope)
		alice.Expect(ctx, `RevokeCredential id:"`+bossToken.ID()+`"`, "no credential")

		t.Log("another user's session and request ID cannot be reused")
		boss := scenario.DialAs(c, c.Leader(), scenario.CertificateOf(t, bossToken))
		defer boss.Close()
		session, _ := boss.Open(onWorker, theirs.Replace(`OpenSession start{container_id:TASK_ID stdin:true exec{command{args:"sh"}}}`))()
		alice.Expect(onWorker, `SignalSession signal:"KILL" `+session, "no session")
		boss.Expect(onWorker, `SignalSession signal:"KILL" `+session, scenario.Succeeds)
		const scale = `ScaleService service:"mine" replicas:2`
		alice.Expect(call.WithRequestID(ctx, "once"), scale, scenario.Succeeds)
		boss.Expect(call.WithRequestID(ctx, "once"), scale, "used already")

		t.Log("the dashboard acts as the user")
		v := visitor.New(c)
		v.Expect("POST /login?user-token="+userkey.NewToken().Secret(), 401, "unknown to this cluster")
		v.SignIn("user-token=" + token.Secret())
		for _, page := range []string{"/", "/services", "/networks", "/events", "/nodes/w1", "/services/mine/stats"} {
			v.Expect("GET "+page, 200, "Sign out alice", "mine", "!theirs|denied")
		}
		v.Expect("GET /services/theirs/logs", 403)
		v.Expect("POST /services/theirs/restart", 403)

		t.Log("when a service leaves the scope, its streams are closed and its cached responses are no longer served")
		follow := alice.Open(ctx, `FollowService service:"mine"`)
		if _, err := follow(); err != nil {
			t.Fatal(err)
		}
		scenario.RunOnM1(ctx, c, "service update -d --label-rm com.docker.stack.namespace --env-add HIDDEN=1 mine")
		if got := scenario.ReadToEnd(follow); strings.Contains(got, "HIDDEN") || !strings.Contains(got, "covers it") {
			t.Errorf("the stream stayed open after the service left the scope, or leaked the update: %s", got)
		}
		alice.Expect(call.WithRequestID(ctx, "once"), scale, scenario.OutOfScope)
	})
}

func TestStreamsEndWhenAccessIsLost(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 2, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		t, via, w1 := c.T(), c.Others(c.Leader())[0], c.Nodes["w1"]
		c.CreateService("web", 1)
		c.Eventually("its task", func() bool { return len(c.Serving("web")) == 1 })
		onWorker, shell := call.To(ctx, w1.ID), `OpenSession start{container_id:"`+c.Serving("web")[0].GetId()+`" stdin:true exec{command{args:"sh"}}}`

		for i, tt := range []struct{ command, want string }{
			{"token revoke TOKEN", "was revoked"},
			{"user rm USER", "was revoked"},
			{"user disable USER", "is disabled"},
			{"role revoke USER deployer", "the role deployer"},
			{"role grant USER viewer", "expired on"}, // revokes nothing, so the token expires
		} {
			name := fmt.Sprint("user", i)
			scenario.RunOnM1(ctx, c, "user create --role deployer "+name)
			token := scenario.AddToken(ctx, c, name, "5s")
			p := scenario.DialAs(c, via, scenario.CertificateOf(t, token))
			streams := []func() (string, error){p.Open(ctx, "WatchEvents"), p.Open(onWorker, shell)}
			for _, next := range streams {
				if _, err := next(); err != nil {
					t.Fatalf("using a new token on a follower: %v", err)
				}
			}
			scenario.RunOnM1(ctx, c, strings.NewReplacer("TOKEN", token.Secret(), "USER", name).Replace(tt.command))
			for _, next := range streams {
				if got := scenario.ReadToEnd(next); !strings.Contains(got, tt.want) {
					t.Errorf("after %q, the stream ended with an unexpected result: %s", tt.command, got)
				}
			}
			p.Expect(onWorker, shell, tt.want)
			p.Close()
		}

		t.Log("a user key is rejected by workers, by raft, and without its private key")
		cert := scenario.CertificateOf(t, scenario.AddUser(ctx, c, "boss", "admin"))
		atWorker := scenario.DialAs(c, w1, cert)
		defer atWorker.Close()
		atWorker.Expect(ctx, shell, "not a manager")
		unknown := scenario.CertificateOf(t, userkey.NewToken())
		thief := scenario.DialAs(c, via, tls.Certificate{Certificate: cert.Certificate, PrivateKey: unknown.PrivateKey})
		thief.Expect(ctx, "WhoAmI", "!boss")
		thief.Close()
		var open []net.Conn
		greeted := func(shown tls.Certificate, protocol string) error {
			conn, err := cluster.NetworkOf(w1).Dial(ctx, c.Leader().ControlAddr())
			if err != nil {
				t.Fatal(err)
			}
			open = append(open, conn)
			_, err = tls.Client(conn, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{shown}, NextProtos: []string{protocol}}).Read(make([]byte, 1))
			return err
		}
		if err := greeted(cert, listen.ProtocolRaft); !strings.Contains(fmt.Sprint(err), "bad certificate") {
			t.Errorf("raft: %v", err)
		}

		t.Log("unknown keys count as unauthenticated clients, and do not lock out a user at the same address")
		for n := 0; greeted(unknown, listen.ProtocolGRPC) == nil; n++ {
			if n == 64 {
				t.Fatal("connections with an unknown key are not limited")
			}
		}
		if err := greeted(cert, listen.ProtocolGRPC); err != nil {
			t.Error(err)
		}
		for _, conn := range open {
			conn.Close()
		}
		boss := scenario.DialAs(c, via, cert)
		defer boss.Close()
		boss.Expect(ctx, `CreateFile spec{kind:FILE_KIND_CONFIG name:"large"} content:"`+strings.Repeat("x", 100<<10)+`"`, scenario.Succeeds)

		t.Log("a partitioned manager does not open a shell")
		c.Isolate(via)
		c.Eventually("the manager to report that it cannot reach a leader", func() bool {
			return strings.Contains(scenario.ReadToEnd(boss.Open(ctx, shell)), "cannot reach a leader")
		})
		c.Heal(via)
	})
}

// TestUnappliedStackSettingsAreAuthorized checks that privileged settings need the admin role even if "--on-drift keep"
// leaves them unapplied. Otherwise the settings would stay in the stack's history, and a rollback by an admin would
// apply them.
func TestUnappliedStackSettingsAreAuthorized(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		alice := scenario.DialAs(c, c.Leader(), scenario.CertificateOf(c.T(), scenario.AddUser(ctx, c, "alice", "deployer")))
		defer alice.Close()
		boss := scenario.DialAs(c, c.Leader(), scenario.CertificateOf(c.T(), scenario.AddUser(ctx, c, "boss", "admin")))
		defer boss.Close()
		apply := func(agents int, web, volume string) string {
			return fmt.Sprintf(`Apply stack:"shop" on_drift:ON_DRIFT_KEEP objects{%s
				services{spec{name:"shop_agent" replicated{replicas:%d} task{containers{image:"nginx" privileged:true}}}}
				services{spec{name:"shop_web" replicated{} task{containers{image:"nginx" %s}}}}}`, volume, agents, web)
		}
		boss.Expect(ctx, apply(0, "", ""), scenario.Succeeds)
		scenario.RunOnM1(ctx, c, "service update -d --oom-score-adj 1 shop_web", "volume create data")
		alice.Expect(ctx, apply(1, `env:"A=1"`, ""), scenario.Succeeds)
		alice.Expect(ctx, apply(1, `oom_score_adj:-1000`, ""), "OOM score adjustment needs the role admin")
		alice.Expect(ctx, apply(1, "", `volumes{spec{name:"data" options{key:"type" value:"ext4"} options{key:"device" value:"/dev/sda"}}}`), "options needs the role admin")
	})
}
