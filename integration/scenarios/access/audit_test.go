package access

import (
	"context"
	"encoding/base64"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/integration/internal/visitor"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/userkey"
)

// auditFiles returns the contents of a node's audit files.
func auditFiles(c *cluster.Cluster, n *cluster.Node) (all string) {
	c.T().Helper()
	names, _ := filepath.Glob(filepath.Join(cluster.AuditDir(n), "*"))
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil {
			c.T().Fatal(err)
		}
		all += string(data)
	}
	return all
}

func TestAuditLogSurvivesManagerFailures(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		t, m1, m2, m3 := c.T(), c.Nodes["m1"], c.Nodes["m2"], c.Nodes["m3"]
		scenario.RunOnM1(ctx, c, "service create -q --name web nginx", "exec web hostname")
		for range 2 { // the client retries, as after a lost response
			scale := &controlpb.ScaleServiceRequest{Service: "web", Replicas: 2}
			if _, err := controlpb.NewServiceServiceClient(c.On(m2)).ScaleService(call.WithRequestID(ctx, "once"), scale); err != nil {
				t.Fatal(err)
			}
		}
		lines := []string{"ok CreateService root web", "started OpenSession root web.1", "ok OpenSession root web.1", "ok ScaleService root web"}
		time.Sleep(time.Second)
		if warnings := scenario.ExpectAudit(ctx, c, m3, "-f object=web", lines...); warnings != "" {
			t.Error(warnings)
		}

		before := auditFiles(c, m2)
		c.Crash(m2)
		c.Restart(m2)
		time.Sleep(10 * time.Second)
		if after := auditFiles(c, m2); strings.Count(after, `"web`) != strings.Count(before, `"web`) {
			t.Errorf("the replay changed the audit log from\n%s\nto:\n%s", before, after)
		}

		c.Destroy(m1)
		if warnings := scenario.ExpectAudit(ctx, c, m3, "-f object=web", lines...); !strings.Contains(warnings, "the audit log of m1 is omitted") {
			t.Errorf("warnings: %q", warnings)
		}
		// m3 restarts without a quorum, so it has not loaded its state.
		c.StopGracefully(m2)
		c.StopGracefully(m3)
		c.Restart(m3)
		if warnings := scenario.ExpectAudit(ctx, c, m3, "-f object=web --tail 2", lines[2:]...); strings.Count(warnings, "is omitted") != 2 {
			t.Errorf("warnings: %q", warnings)
		}
		m3.Muster(ctx, "network", "create", "late") // retries for 30 s
		if r := m3.Muster(ctx, "audit", "-f", "object=late"); strings.Count(r.Out, `error="no leader"`) > 4 || !strings.Contains(r.Out, "failed CreateNetwork") {
			t.Errorf("%+v", r)
		}
		c.Restart(m2)
	})
}

func TestAuditLogFollow(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		t, m1, m2 := c.T(), c.Nodes["m1"], c.Nodes["m2"]
		scenario.RunOnM1(ctx, c, "network create old", "network create a")
		warnings := make(chan string)
		go func() {
			warnings <- scenario.ExpectAudit(ctx, c, m1, "-f method=CreateNetwork -n 1 --follow --until "+time.Now().Add(time.Minute).Format(time.RFC3339),
				"ok CreateNetwork root a", "ok CreateNetwork root b", "failed CreateNetwork root")
		}()
		time.Sleep(time.Second)
		c.StopGracefully(m2)
		scenario.RunOnM1(ctx, c, "network create b")
		time.Sleep(15 * time.Second)
		c.Restart(m2)
		time.Sleep(5 * time.Second)
		m2.Muster(ctx, "network", "create", "b") // only m2 records this call
		if got := <-warnings; strings.Count(got, "the audit log of m2 is omitted") != 1 {
			t.Errorf("warnings: %q", got)
		}
	})
}

func TestAuditIdentifiesEveryKindOfCaller(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		t, m1 := c.T(), c.Nodes["m1"]
		follower := c.Others(c.Leader())[0]
		scenario.RunOnM1(ctx, c, "service create -q --name web nginx", "service create -d --name db --replicas 0 nginx")
		token := scenario.AddUser(ctx, c, "alice", "deployer,name=web")
		alice := scenario.DialAs(c, follower, scenario.CertificateOf(t, token))
		defer alice.Close()
		alice.Expect(ctx, `ScaleService service:"web" replicas:2`, "EOF")
		alice.Expect(ctx, `RemoveService service:"db"`, "!EOF")
		alice.Expect(ctx, `RestoreVolume name:"db"`, "!EOF") // rejected by the leader, so never started
		alice.Expect(ctx, `ReadAudit`, "role admin")
		alice.Expect(ctx, `WatchEvents no_follow:true filters:"type=audit"`, "EOF", "!method")
		scenario.ExpectAudit(ctx, c, m1, "-f user=alice -f credential="+token.ID(),
			"ok ScaleService alice web", "denied RemoveService alice", "denied RestoreVolume alice", "denied ReadAudit alice")

		unknownUser := scenario.DialAs(c, follower, scenario.CertificateOf(t, userkey.NewToken()))
		defer unknownUser.Close()
		rejections := 0
		c.Eventually("30 refusals", func() bool { // retry, because closed connections lose responses
			for rejections < 30 && strings.Contains(scenario.ReadToEnd(unknownUser.Open(ctx, "ListServices")), "unknown to this cluster") {
				rejections++
			}
			return rejections == 30
		})
		time.Sleep(time.Minute)
		r := m1.Muster(ctx, "audit", "-f", "source="+call.Host(follower.ControlAddr()), "-f", "user=anonymous", "-f", "result=denied", "-f", "result=gap")
		if strings.Count(r.Out, "denied ListServices") != 10 || !regexp.MustCompile(`lost=[2-9]\d,`).MatchString(r.Out) {
			t.Errorf("%+v", r)
		}

		visitor.WithLink(c, session.Operator).Expect("POST /services/db/scale?replicas=1", 200)
		scenario.ExpectAudit(ctx, c, m1, "-f source=192.0.2.1", "ok ScaleService dashboard:operator db")

		if r := c.Nodes["w1"].Muster(ctx, "exec", "web.1", "hostname"); r.Status != 0 {
			t.Fatalf("%+v", r)
		}
		time.Sleep(time.Second)
		scenario.ExpectAudit(ctx, c, m1, "-f node=w1 -f method=OpenSession", "started OpenSession root web.1", "ok OpenSession root web.1")
		visitor.WithLink(c, session.Admin).Expect("GET /events?q=type%3Daudit", 200, "OpenSession")
		visitor.WithLink(c, session.Operator).Expect("GET /events?q=type%3Daudit+type%3Duser", 200, "!OpenSession", "!alice")
		events := scenario.PastEvents(ctx, t, m1, "{{.Action}} {{.Actor.Attributes.method}}", "--filter", "type=audit", "--filter", "by=alice")
		if want := "ok ScaleService\ndenied RemoveService\ndenied RestoreVolume\ndenied ReadAudit\n"; events != want {
			t.Errorf("events: %q, want %q", events, want)
		}
	})
}

func TestAuditInStateFormatOne(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		m1 := c.Nodes["m1"]
		c.StopGracefully(m1)
		cluster.FoundedWithFormat(m1, format.First)
		c.Restart(m1)
		// The read waits for the election. A write that finds no leader would be audited as a failure.
		scenario.RunOnM1(ctx, c, "network ls", "network create before")
		if got := format.Of(c.State().Cluster()); got != format.First {
			c.T().Fatalf("cluster format = %d, want the first format", got)
		}
		scenario.RunOnM1(ctx, c, "swarm upgrade --finalize", "network create after")
		scenario.ExpectAudit(ctx, c, m1, "-f object=before -f object=after", "ok CreateNetwork root", "ok CreateNetwork root after")
	})
}

// TestAuditOfARecovery covers a write that is only in the surviving manager's log and takes effect
// on recovery.
func TestAuditOfARecovery(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 3, Idle: 1, Faults: true}, func(ctx context.Context, c *cluster.Cluster) {
		o, survivor, i1 := scenario.Operator{Cluster: c}, c.Leader(), c.Nodes["i1"]
		lost := c.Others(survivor)
		o.Run(survivor, "network create early", 0, "")
		for _, n := range lost {
			n.Faults.Set(func(c *cluster.Condition) { c.DiskStalls = true })
		}
		brief, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		survivor.Muster(brief, "network", "create", "late")
		for _, n := range lost {
			c.Destroy(n)
		}
		time.Sleep(5 * time.Second)
		o.Run(survivor, "swarm recover", 0, "")
		o.Run(survivor, "network inspect late", 0, "")
		scenario.ExpectAudit(ctx, c, survivor, "-f result=ok -f method=CreateNetwork -f method=Recover",
			"ok CreateNetwork root early", "ok CreateNetwork root late", "ok Recover root")

		archive := o.Archive()
		c.Destroy(survivor)
		o.Restore("i1", archive, "", "Restored the cluster")
		o.Run(i1, "network create restored", 0, "")
		scenario.ExpectAudit(ctx, c, i1, "-f user=root", "started Restore root", "ok Restore root", "ok CreateNetwork root restored")
		if written := auditFiles(c, i1); strings.Contains(written, `"data"`) {
			c.T().Errorf("the audit log contains the archive data: %s", written)
		}
	})
}

// TestAuditedByDefault: a method that writes is audited unless this test lists it as routine.
func TestAuditedByDefault(t *testing.T) {
	// The operations on a connection of ConnectBuilder are recorded as UseBuilder.
	routine := []string{"AnnounceAddresses", "ConnectBuilder", "Introduce", "ReportEvents", "ResizeContainer", "ResizeSession", "Session", "WakeServices", "WriteVolatile"}
	secret := []string{
		"BackupVolume", "CreateBackup", "CreateStaleBackup", "GetJoinToken", "GetUnlockKey", "ListVolumeBackupFiles",
		"ReadArchive", "ReadVolumeBackupFile", "SaveImages",
	}
	scenario.ForEachMethod(func(name string, rule call.Rule) {
		if name = path.Base(name); (rule.Write || slices.Contains(secret, name)) && rule.Audited == slices.Contains(routine, name) {
			t.Errorf("%s is audited: %t", name, rule.Audited)
		}
	})
}

const canary = "c4n4ry-s3cret"

var holdsSecrets = regexp.MustCompile(`env|args|command|options|test|url|server|token|secret|password|auth|key|content|data$`)

// fillWithCanaries fills all fields of m. Fields that may contain secrets get the canary value, which
// must never appear in the audit log.
func fillWithCanaries(m protoreflect.Message, depth int) {
	for i := range m.Descriptor().Fields().Len() {
		fd, value := m.Descriptor().Fields().Get(i), "web"
		if credential.IsSecret(fd) || fd.Kind() == protoreflect.BytesKind || holdsSecrets.MatchString(string(fd.Name())) {
			value = "K=" + canary
		}
		switch {
		case fd.ContainingOneof() != nil && m.WhichOneof(fd.ContainingOneof()) != nil:
		case fd.IsMap():
			if fd.MapKey().Kind() == protoreflect.StringKind && fd.MapValue().Kind() == protoreflect.StringKind {
				m.Mutable(fd).Map().Set(protoreflect.ValueOfString("k").MapKey(), protoreflect.ValueOfString(value))
			}
		case fd.Kind() == protoreflect.StringKind, fd.Kind() == protoreflect.BytesKind:
			set(m, fd, value)
		case fd.Kind() == protoreflect.MessageKind && depth < 10:
			fillWithCanaries(createPath(m, []protoreflect.FieldDescriptor{fd}), depth+1)
		}
	}
}

// TestAuditLogContainsNoSecrets calls every audited method with a canary in every field that may
// contain a secret. It then makes successful changes that contain secrets.
func TestAuditLogContainsNoSecrets(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		t, m1 := c.T(), c.Nodes["m1"]
		output := func(input, line string) string {
			r := m1.MusterWith(ctx, input, strings.Fields(strings.ReplaceAll(line, "$S", canary))...)
			if r.Status != 0 {
				t.Fatalf("%s: %+v", line, r)
			}
			return strings.TrimSpace(r.Out)
		}
		output(canary, "secret create -l auth=$S password -")
		output("", "service create -q --name app --secret password -e A=$S -l b=$S --health-cmd $S nginx run -p$S")
		output("", "exec -e A=$S app echo $S")
		output("", "service update -d --env-add A=2$S --args $S app")
		output("", "volume create -o type=cifs -o device=//server/share -o o=password=$S share")
		output("", "swarm update --autolock")
		token := scenario.AddUser(ctx, c, "alice")
		secrets := []string{
			canary, base64.StdEncoding.EncodeToString([]byte(canary))[:12], token.Secret()[12:],
			output("", "swarm unlock-key --rotate -q")[12:], output("", "swarm join-token --rotate -q worker")[12:], c.State().Secrets().GetWorkerSecret(),
		}
		m1.Muster(ctx, "user", "rm", token.Secret())

		var called []string
		scenario.ForEachMethod(func(name string, rule call.Rule) {
			if rule.Audited && rule.Callers&call.Local != 0 {
				request := dynamicpb.NewMessage(call.Describe(name).Input())
				fillWithCanaries(request, 0)
				_ = scenario.CallMethod(ctx, c.On(m1), name, request)
				called = append(called, path.Base(name))
				time.Sleep(time.Second) // the log limits a caller's failures per minute
			}
		})
		written := auditFiles(c, m1)
		for _, name := range called {
			if !strings.Contains(written, `"method":"`+name+`"`) {
				t.Errorf("no audit record for %s", name)
			}
		}
		for line := range strings.Lines(written + scenario.PastEvents(ctx, t, m1, "json", "--filter", "type=audit")) {
			if slices.ContainsFunc(secrets, func(s string) bool { return strings.Contains(line, s) }) {
				t.Errorf("an audit record contains a secret: %s", line)
			}
		}
	})
}
