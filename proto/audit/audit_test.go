package audit

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	auditpb "github.com/muster/muster/proto/audit/v1"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/id"
	insidepb "github.com/muster/muster/proto/inside/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func parse[M proto.Message](t testing.TB, m M, text string) M {
	t.Helper()
	if err := prototext.Unmarshal([]byte(text), m); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestChangesListRedactedFields(t *testing.T) {
	old := parse(t, new(clusterpb.ServiceSpec), `task{containers{image:"app:1" env:"PASS=a" env:"GONE=b" args:"-pa"}}`)
	now := parse(t, new(clusterpb.ServiceSpec), `labels{key:"auth" value:"c"} task{containers{image:"app:2" env:"PASS=d" args:"-pd" registry_auth:"e"}}`)
	got := make(map[string]string)
	for _, c := range Changes(old, now) {
		got[c.GetField()] = c.GetFrom() + " > " + c.GetTo()
	}
	if want := map[string]string{
		"labels.auth": " > (hidden)", "task.image": "app:1 > app:2", "task.args": "[(hidden)] > [(hidden)]",
		"task.env.PASS": "(hidden) > (hidden)", "task.env.GONE": "(hidden) > ", "task.registry_auth": " > (hidden)",
	}; !maps.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestStackLabelIsShown(t *testing.T) {
	const labels = `labels{key:"com.docker.stack.namespace" value:"shop"} labels{key:"auth" value:"hunter2"}`
	spec := parse(t, new(clusterpb.ServiceSpec), labels+` task{containers{mounts{target:"/d" volume{volume{`+labels+`}}}}}`)
	if got := fmt.Sprint(Request(spec)); strings.Count(got, "shop") != 2 || strings.Contains(got, "hunter2") {
		t.Errorf("the record has %s", got)
	}
	if reason := "user ci has deployer,stack=shop"; Reason(errdefs.ErrPermissionDenied.WithMessage(reason), spec) != reason {
		t.Error("a denial that names the stack is redacted")
	}
}

func TestReason(t *testing.T) {
	request := parse(t, new(insidepb.OpenSessionRequest), `start{container_id:"web-server" exec{command{args:"sh" args:"-c" args:"login correct-horse" env:"PIN=4711"}}}`)
	denied := errdefs.ErrPermissionDenied.WithMessage
	for want, errs := range map[string][]error{
		"web-server is out of scope": {denied("web-server is out of scope")},
		"permission denied":          {denied(`"login correct-h…" is not allowed`), denied("4711 is wrong")},
		"invalid argument":           {fmt.Errorf("a stored value: %w", errdefs.ErrInvalidArgument)},
		"no leader":                  {call.ErrNoLeader()},
	} {
		for _, err := range errs {
			if got := Reason(err, request); got != want {
				t.Errorf("%v: %q, want %q", err, got, want)
			}
		}
	}
}

func TestBoundHidesMisplacedCredentials(t *testing.T) {
	for given, want := range map[string]string{
		"MSTRUSR-1-abc":           "(hidden)",
		`token "MSTR-1-a-b" is`:   `token "(hidden)" is`,
		"https://me:pw@host/path": "https://(hidden)path",
		"https://me:pw@host":      "https://(hidden)@host",
		"s3://key:a/b@bucket/x":   "s3://(hidden)x",
		"reg/app:1@sha256:ab":     "reg/app:1@sha256:ab",
		"a\nb\x1b[2J\u202e":       "a b\ufffd[2J\ufffd",
	} {
		r := &auditpb.Record{Request: map[string]string{"id": given}}
		if Bound(r); r.GetRequest()["id"] != want {
			t.Errorf("%q: %q, want %q", given, r.GetRequest()["id"], want)
		}
	}
}

func TestBoundDropsChangesBeforeNames(t *testing.T) {
	r := new(auditpb.Record)
	for range 1000 {
		r.Objects = append(r.Objects, &auditpb.Object{
			Type: "service", Id: id.New(), Name: strings.Repeat("n", 63), Action: "create", Changes: []*auditpb.Change{{Field: "f", To: strings.Repeat("x", 2000)}},
		})
	}
	Bound(r)
	kept := 0
	for _, o := range r.GetObjects() {
		kept += len(o.GetChanges())
	}
	if len(r.GetObjects()) != 1000 || kept == 0 || kept+int(r.GetOmitted()) != 1000 || proto.Size(r) > maxObjects {
		t.Errorf("%d objects, %d changes, %d omitted, %d bytes", len(r.GetObjects()), kept, r.GetOmitted(), proto.Size(r))
	}
}

const session = `time{seconds:5 nanos:7} result:"ok" exit_code:0 call{method:"OpenSession" user:"alice" credential:"abcdef" source:"10.0.0.9" request_id:"r"}
	request{key:"program" value:"sh"} objects{type:"task" id:"t123456789" name:"web.1"}`

func TestNoteRoundTrip(t *testing.T) {
	r := parse(t, &auditpb.Record{}, session)
	r.Id = id.New()
	if got := FromNote(ToNote(r)); !proto.Equal(got, r) {
		t.Errorf("got %v", got)
	}
	r.Id = "12-18a" // a node forges the ID of a committed change, in order to hide that change's record
	if got := FromNote(ToNote(r)); got != nil {
		t.Errorf("got %v", got)
	}
}

func TestFilter(t *testing.T) {
	r, gap := parse(t, new(auditpb.Record), session), &auditpb.Record{Result: Gap, Node: "m1"}
	for terms, want := range map[string][2]bool{
		"":                            {true, true},
		"user=bob user=alice":         {true, true},
		"user=alice source=10.0.0.90": {false, true},
		"method=opensession":          {true, true},
		"credential=abc result=ok":    {true, false},
		"object=web":                  {true, true},
		"object=task/web.1":           {true, true},
		"object=we":                   {false, true},
		"node=m2":                     {false, false},
	} {
		if f, err := ParseFilter(strings.Fields(terms)); err != nil || [2]bool{f.Match(r), f.Match(gap)} != want {
			t.Errorf("%q: %v; want %v", terms, err, want)
		}
	}
	for _, terms := range []string{"user", "user=", "colour=red", "result=fine", "method=demote", strings.Repeat("user=a ", 101)} {
		if _, err := ParseFilter(strings.Fields(terms)); !errdefs.IsInvalidArgument(err) {
			t.Errorf("%q: %v", terms, err)
		}
	}
}

func TestFilterFindsTheImagesOfABuild(t *testing.T) {
	build := &standalonepb.UseBuilderRequest{Names: []string{"docker.io/library/app:latest", "web", "example.com/team/app:2"}}
	r := &auditpb.Record{Request: Request(build)}
	for name, want := range map[string]bool{
		"app": true, "app:latest": true, "docker.io/library/app:latest": true, "example.com/team/app:2": true,
		"app:2": false, "example.com/team/app": false, "ap": false, "web": false,
	} {
		if f, err := ParseFilter([]string{"object=" + name}); err != nil || f.Match(r) != want {
			t.Errorf("%s: %v; want %t", name, err, want)
		}
	}
}

// The audit log must show a backup's destination and recipients, because anyone who can decrypt a backup has the
// cluster's keys.
func TestBackupDestinationAndRecipientsAreShown(t *testing.T) {
	spec := parse(t, new(clusterpb.BackupSpec), `destination:"s3://far" s3_endpoint:"https://away" recipients:"age1who" s3_secret:"k"`)
	got := make(map[string]string)
	for _, c := range Changes(new(clusterpb.BackupSpec), spec) {
		got[c.GetField()] = c.GetTo()
	}
	want := map[string]string{"destination": "s3://far", "s3_endpoint": "https://away", "recipients": "[age1who]", "s3_secret": "(hidden)"}
	if !maps.Equal(got, want) {
		t.Errorf("stored: %q", got)
	}
	for field, value := range Request(spec) {
		if !strings.Contains(value, "(hidden)") {
			t.Errorf("unexpected request field %s=%s", field, value)
		}
	}
}

func TestHugeRequestOmitsLists(t *testing.T) {
	spec := parse(t, new(clusterpb.ServiceSpec), `name:"web" task{containers{}}`)
	for i := range 50_000 {
		spec.Task.Containers[0].Env = append(spec.Task.Containers[0].Env, fmt.Sprint("V", i))
	}
	if got := Request(spec); len(got) > 10 || got["name"] != "web" || got["request_bytes"] == "" {
		t.Errorf("%d fields, with the name %q", len(got), got["name"])
	}
}

func TestRequestNamesEveryField(t *testing.T) {
	for _, request := range []string{`spec{name:"web" replicated{}}`, `spec{name:"web" global{}}`, `spec{name:"web" replicated{replicas:2}}`} {
		for field := range Request(parse(t, new(controlpb.CreateServiceRequest), request)) {
			if strings.Trim(field, `"`) == "" {
				t.Errorf("%s has a field without a name", request)
			}
		}
	}
}
