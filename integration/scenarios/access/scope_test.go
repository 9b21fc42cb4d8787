package access

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/integration/internal/visitor"
	"github.com/muster/muster/proto/call"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/worker/executor/executortest"
)

// TestCollidingNamesAreRejected creates services in the stack "a" that refer to missing objects. The objects' names,
// such as a_b_data, could also belong to the stack "a_b". Creating an object with such a name outside the stack "a"
// must fail.
func TestCollidingNamesAreRejected(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		ci, boss := scenario.ConnectUser(ctx, c, "ci-a", "deployer,stack=a"), scenario.ConnectUser(ctx, c, "boss", "admin")
		defer ci.Close()
		defer boss.Close()
		a := scenario.StackLabel("a")
		ci.Expect(ctx, `CreateService spec{name:"a_v" `+a+` replicated{} task{containers{image:"nginx" mounts{target:"/x" volume{volume{name:"a_b_data" `+a+`}}}}}}`, scenario.Succeeds)
		boss.Expect(ctx, `Apply stack:"a_b" objects{volumes{spec{name:"a_b_data"}}}`, "service a_v", "!"+scenario.Succeeds)
		for _, line := range []string{"volume create a_b_data", "service create -d --name db --mount source=a_b_data,target=/d nginx"} {
			scenario.Operator{Cluster: c}.Run(c.Leader(), line, 1, "service a_v")
		}
		scenario.RunOnM1(ctx, c, "volume create --label com.docker.stack.namespace=a a_b_data", "service create -d --name dump --mount source=a_b_data,target=/d nginx")

		c.T().Log("the rollback spec of a failed update still refers to its network and its volume")
		ci.Expect(ctx, `CreateNetwork spec{name:"a_b_net" `+a+`}`, scenario.Succeeds)
		ci.Expect(ctx, `CreateVolume spec{name:"a_b_old" `+a+`}`, scenario.Succeeds)
		ci.Expect(ctx, `CreateService spec{name:"a_w" `+a+` replicated{} task{networks{network:"a_b_net"} containers{image:"nginx" mounts{target:"/x" volume{volume{name:"a_b_old"}}}}}}`, scenario.Succeeds)
		ci.Expect(ctx, `UpdateService service:"a_w" spec{name:"a_w" `+a+` replicated{} update{canary:1} task{containers{image:"nginx"}}}`, scenario.Succeeds)
		ci.Expect(ctx, `RemoveNetwork network:"a_b_net"`, scenario.Succeeds)
		ci.Expect(ctx, `RemoveVolume name:"a_b_old"`, scenario.Succeeds)
		scenario.Operator{Cluster: c}.Run(c.Leader(), "network create a_b_net", 1, "service a_w")
		scenario.Operator{Cluster: c}.Run(c.Leader(), "volume create a_b_old", 1, "service a_w")
	})
}

// TestTasksDoNotStartWithAVolumeOutOfScope: an admin reassigns a volume from the stack "a" to the stack "b".
func TestTasksDoNotStartWithAVolumeOutOfScope(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		t, a := c.T(), scenario.StackLabel("a")
		ci := scenario.ConnectUser(ctx, c, "ci-a", "deployer,stack=a")
		defer ci.Close()
		c.Script("crash", executortest.Behaviour{ExitAfter: 20 * time.Second})
		c.Script("tick", executortest.Behaviour{ExitAfter: time.Second})
		create := func(name, mode, image string) {
			ci.Expect(ctx, fmt.Sprintf(`CreateService spec{name:%q %s %s task{containers{image:%q mounts{target:"/x" volume{volume{name:"a_data" %[2]s}}}}}}`, name, a, mode, image), scenario.Succeeds)
		}
		create("a_crash", "replicated{replicas:1}", "crash")
		create("a_idle", "replicated{}", "nginx")
		create("a_paused", "replicated{replicas:1}", "nginx")
		create("a_cron", `replicated_job{completions:1} job{schedule:"@every 10s"}`, "tick")
		c.Eventually("the tasks", func() bool { return len(c.Serving("a_crash")) == 1 })
		time.Sleep(3 * time.Second)
		ci.Expect(ctx, `ControlRollout service:"a_paused" action:ACTION_PAUSE_TO_ZERO`, scenario.Succeeds)
		scenario.RunOnM1(ctx, c, "volume update --label-add com.docker.stack.namespace=b a_data")

		for _, line := range []string{
			`ScaleService service:"a_idle" replicas:1`, `ControlRollout service:"a_crash" action:ACTION_RESTART`, `RestartTask task:"a_crash.1"`,
			`ControlRollout service:"a_paused" action:ACTION_RESUME`, `RestartStack stack:"a"`, `StopTask task:"a_crash.1"`,
		} {
			ci.Expect(ctx, line, `^permission denied: volume "a_data" .* covers it`)
		}
		time.Sleep(2 * time.Second)
		before := scenario.ContainerStarts(c)
		time.Sleep(time.Minute)
		if n := scenario.ContainerStarts(c) - before; n > 0 {
			t.Errorf("%d containers started with the volume of stack b", n)
		}
		ci.Expect(ctx, `Why kind:KIND_SERVICE name:"a_crash"`, "volume a_data is outside the scope")
		ci.Expect(ctx, `ScaleService service:"a_crash" replicas:0`, scenario.Succeeds)

		scenario.RunOnM1(ctx, c, "volume update --label-add com.docker.stack.namespace=a a_data")
		c.Eventually("the job to run again", func() bool { return scenario.ContainerStarts(c) > before })
	})
}

func TestClusterCredentialsAreForAdmins(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		scenario.WithBackupKey(c)
		dev, boss := scenario.ConnectUser(ctx, c, "dev", "deployer"), scenario.ConnectUser(ctx, c, "boss", "admin")
		defer dev.Close()
		defer boss.Close()
		for _, secret := range []string{"s3", "nas"} {
			fill := strings.NewReplacer("NAME", secret, "MOUNT", `files{kind:FILE_KIND_SECRET name:"`+secret+`"}`).Replace
			boss.Expect(ctx, fill(`CreateFile spec{kind:FILE_KIND_SECRET name:"NAME"} content:"AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=key"`), scenario.Succeeds)
			dev.Expect(ctx, fill(`CreateService spec{name:"early-NAME" replicated{replicas:1} task{containers{image:"nginx" MOUNT}}}`), scenario.Succeeds)
			dev.Expect(ctx, fill(`CreateService spec{name:"former-NAME" replicated{} task{containers{image:"nginx" MOUNT}}}`), scenario.Succeeds)
			dev.Expect(ctx, fill(`UpdateService service:"former-NAME" spec{name:"former-NAME" replicated{} task{containers{image:"nginx"}}}`), scenario.Succeeds)
			c.Eventually("its task", func() bool { return len(c.Serving("early-"+secret)) == 1 })

			scenario.Operator{Cluster: c}.Run(c.Leader(), map[string]string{
				"s3":  "swarm backup schedule set -d -R key.pub --s3-secret s3 --s3-endpoint http://127.0.0.1:9 s3://backups",
				"nas": "volume create -o type=cifs -o device=//nas/scans --secret password=nas scans",
			}[secret], 0, "early-"+secret)

			for _, line := range []string{
				`CreateService spec{name:"peek" replicated{} task{containers{image:"nginx" MOUNT}}}`,
				`CreateService spec{name:"peek" replicated{} task{containers{image:"nginx"} containers{role:ROLE_SIDECAR name:"side" image:"nginx" MOUNT}}}`,
				`Apply stack:"x" objects{services{spec{name:"x_peek" replicated{} task{containers{image:"nginx" MOUNT}}}}}`,
				`RollbackService service:"former-NAME"`,
				`ScaleService service:"early-NAME" replicas:2`,
				`UpdateFile kind:FILE_KIND_SECRET file:"NAME" content:"mine"`,
				`UpdateFile kind:FILE_KIND_SECRET file:"NAME" set_labels:true labels{key:"a" value:"b"}`,
				`StatPath container_id:"` + c.Serving("early-" + secret)[0].GetId() + `" path:"/run/secrets/NAME"`,
			} {
				dev.Expect(ctx, fill(line), scenario.NeedsAdmin)
			}
			dev.Expect(ctx, fill(`CheckAccess verb:"use" kind:"secret" name:"NAME"`), "role admin")
			dev.Expect(ctx, fill(`RemoveService service:"early-NAME"`), scenario.Succeeds)
			boss.Expect(ctx, fill(`CreateService spec{name:"tool-NAME" replicated{} task{containers{image:"nginx" MOUNT}}}`), scenario.Succeeds)
		}
	})
}

// TestDryRunsFailLikeRealCalls must have a test case for every method that has a dry-run field.
func TestDryRunsFailLikeRealCalls(t *testing.T) {
	a := scenario.StackLabel("a")
	web := func(task, container string) string {
		return fmt.Sprintf(`spec{name:"a_web" %s replicated{} task{%s containers{image:"nginx" %s}}}`, a, task, container)
	}
	foreignSecret := `files{kind:FILE_KIND_SECRET name:"b_pw"}`
	rejected := map[string][]string{
		"Apply": {
			`stack:"a" objects{services{` + web("", "privileged:true") + `}}`,
			`stack:"a" objects{services{` + web("", foreignSecret) + `}}`,
			`stack:"a" objects{volumes{spec{name:"b_data"}}}`,
		},
		"RollbackStack": {`stack:"a" to:1`, `stack:"a" to:99`},
		"UpdateService": {
			`service:"a_web" ` + web("", `cap_add:"CAP_SYS_ADMIN"`),
			`service:"a_web" ` + web("", foreignSecret),
			`service:"a_web" ` + web(`log{name:"syslog"}`, ""),
			`service:"a_web" version:1 ` + web("", ""),
		},
		"RebalanceService": {`service:"a_lent"`, `service:"none"`},
		"FinalizeUpgrade":  {""},
		"StartRestore":     {`name:"lent"`, `name:"a_none" new_name:"b_data"`},
		"RestoreStack":     {`name:"lent" backup:"1" stack:"a"`, `name:"a_none" backup:"1" stack:"b"`},
		"WriteVolatile":    {`document{stack:"a" resource:"leases" name:"l" version:1}`},
		"WriteDocuments":   {`stack:"a" index:1000000`, `stack:"b" index:1000000`},
	}
	// Only root calls these methods, on the local socket. Their dry runs report a rejection in the preview; see
	// TestRecover and TestRestore.
	local := []string{"Recover"}
	dryRunField := make(map[string]string)
	scenario.ForEachMethod(func(name string, _ call.Rule) {
		for _, field := range []protoreflect.Name{"plan", "dry_run"} {
			if call.Describe(name).Input().Fields().ByName(field) != nil && !slices.Contains(local, path.Base(name)) {
				dryRunField[path.Base(name)] = string(field)
			}
		}
	})
	if have, want := slices.Sorted(maps.Keys(rejected)), slices.Sorted(maps.Keys(dryRunField)); !slices.Equal(have, want) {
		t.Fatalf("there are cases for %v, but the methods with a dry run are %v", have, want)
	}

	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		t := c.T()
		ci, boss := scenario.ConnectUser(ctx, c, "ci-a", "deployer,stack=a"), scenario.ConnectUser(ctx, c, "boss", "admin")
		defer ci.Close()
		defer boss.Close()
		boss.Expect(ctx, `CreateFile spec{kind:FILE_KIND_SECRET name:"b_pw"} content:"x"`, scenario.Succeeds)
		boss.Expect(ctx, `Apply stack:"a" objects{services{`+web("", "privileged:true")+`}}`, scenario.Succeeds)
		boss.Expect(ctx, `Apply stack:"a" objects{services{`+web("", "")+`}}`, scenario.Succeeds)
		scenario.RunOnM1(ctx, c, "volume create lent", "service create -d --name a_lent --label com.docker.stack.namespace=a --mount source=lent,target=/d nginx")
		time.Sleep(10 * time.Second)
		compare := func(p scenario.UserConn, method, request string) {
			dry := scenario.ReadToEnd(p.Open(ctx, method+" "+dryRunField[method]+":true "+request))
			actual := scenario.ReadToEnd(p.Open(ctx, method+" "+request))
			if dry != actual || strings.HasSuffix(actual, "EOF") {
				t.Errorf("%s %.200s\ndry run: %.300s\nreal call: %.300s", method, request, dry, actual)
			}
		}
		for method, requests := range rejected {
			for _, request := range requests {
				compare(ci, method, request)
			}
		}
		socket := scenario.DialSocket(c, c.Leader()) // users cannot call WriteDocuments directly
		defer socket.Close()
		compare(socket, "WriteDocuments", rejected["WriteDocuments"][0])
		compare(socket, "WriteVolatile", rejected["WriteVolatile"][0])
		var large strings.Builder
		for i := range 16 {
			fmt.Fprintf(&large, `env:"A%d=%s" `, i, strings.Repeat("x", 100<<10))
		}
		compare(boss, "UpdateService", `service:"a_web" `+web("", large.String()))

		t.Log("the client implements the dry run of system prune")
		scenario.RunOnM1(ctx, c, "network create unused", "user create --role viewer viewer")
		exported := c.Leader().Muster(ctx, "context", "export", "view", "-", "--user", "viewer")
		c.Leader().MusterWith(ctx, exported.Out, "context", "import", "view", "-")
		prune := func(flag string) cluster.Output {
			return c.Leader().Muster(ctx, "--context", "view", "system", "prune", flag)
		}
		if dry, actual := prune("--dry-run"), prune("--force"); dry.Status != actual.Status || dry.Err != actual.Err || !strings.Contains(dry.Err, "role operator") {
			t.Errorf("dry run: %+v\nreal call: %+v", dry, actual)
		}
	})
}

func TestScopedUsersDoNotSeeOtherTeams(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		const a, b = " --label com.docker.stack.namespace=a ", " --label com.docker.stack.namespace=b "
		token := scenario.AddUser(ctx, c, "ci-a", "deployer,stack=a")
		ci, viewer := scenario.DialAs(c, c.Leader(), scenario.CertificateOf(c.T(), token)), scenario.ConnectUser(ctx, c, "viewer", "viewer")
		defer ci.Close()
		defer viewer.Close()
		scenario.RunOnM1(ctx, c, "network create"+a+"a_net", "service create -d --name a_web --reserve-cpu 40"+a+"nginx")
		c.Eventually("its task", func() bool { return len(c.Serving("a_web")) == 1 })
		scenario.RunOnM1(ctx, c, "service create -d --name billing --network a_net --priority 10 --reserve-cpu 40"+b+"nginx")
		c.Eventually("the preemption", func() bool {
			return len(c.Serving("billing")) == 1 && slices.ContainsFunc(c.Tasks("a_web"), lifecycle.Wanted)
		})
		scenario.RunOnM1(ctx, c, "swarm update --acme-directory https://ca.test",
			"service create -d --name billing2 --constraint node.hostname==none --route host=billing.org,port=80"+b+"nginx")
		warning := "service billing: dial tcp 198.51.100.7:514: connection refused"
		c.Leader().Warning.Store(&warning)
		time.Sleep(20 * time.Second)

		for _, line := range []string{"ListNodes", `GetNode node:"m1"`, "GetHealth", "ListFindings", "ListTasks", "WatchEvents no_follow:true"} {
			viewer.Expect(ctx, line, "billing")
			ci.Expect(ctx, line, scenario.Succeeds, `!billing|198\.51`)
		}
		ci.Expect(ctx, "ListFindings", "no-capacity", "node-warning", "!no-node-fits|route-order")
		ci.Expect(ctx, "ListNodes", "log drivers")
		ci.Expect(ctx, "ListTasks", "preempted by")
		ci.Expect(ctx, `Why kind:KIND_SERVICE name:"a_web"`, scenario.Succeeds, `!billing|198\.51`)
		v := visitor.New(c).SignIn("user-token=" + token.Secret())
		for _, page := range []string{"/", "/nodes", "/nodes/m1", "/health", "/events", "/services/a_web"} {
			v.Expect("GET "+page, 200, `!billing|198\.51`)
		}

		scenario.RunOnM1(ctx, c, "service rm billing")
		time.Sleep(20 * time.Second)
		ci.Expect(ctx, "WatchEvents no_follow:true", scenario.Succeeds, "preempted by", `!billing|198\.51`)
	})
}
