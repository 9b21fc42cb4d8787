package authz

import (
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	insidepb "github.com/muster/muster/proto/inside/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

func parse[M proto.Message](t *testing.T, m M, fields string) M {
	t.Helper()
	fields = strings.ReplaceAll(fields, "SHOP", `labels{key:"com.docker.stack.namespace" value:"shop"}`)
	if err := prototext.Unmarshal([]byte(fields), m); err != nil {
		t.Fatalf("%s: %v", fields, err)
	}
	return m
}

func service(name, fields, task, container string) string {
	return fmt.Sprintf(`put_service{id:%q spec{name:%[1]q %s task{%s containers{image:"app" %s}}}}`, name, fields, task, container)
}

func mount(fields string) string { return `mounts{target:"/data" volume{volume{` + fields + `}}}` }

func secret(name string) string { return `files{kind:FILE_KIND_SECRET name:"` + name + `"}` }

func putSecret(name, fields, content string) string {
	return fmt.Sprintf(`put_file{id:%q spec{kind:FILE_KIND_SECRET name:%[1]q %s} content:%q}`, name, fields, content)
}

// TestNoEscalation tries changes that would give a deployer access beyond its stack.
func TestNoEscalation(t *testing.T) {
	const (
		rootDir   = `options{key:"type" value:"none"} options{key:"o" value:"bind"} options{key:"device" value:"/"}`
		nfs       = `options{key:"type" value:"nfs"} options{key:"device" value:":/export"}`
		proxy     = `networks{network:"proxy"}`
		scope, ok = "scope that covers it", ""
	)
	byLabel := mount(nfs + ` options{key:"o" value:"addr={{.Service.Labels.server}}"}`)
	agent := "privileged:true " + secret("agent") + mount(`name:"shop_agent" SHOP`)
	store := apitest.New(t)
	for _, change := range []string{
		`create_cluster{id:"c" format:2}`,
		`create_network{id:"proxy" spec{name:"proxy"} subnets:"10.1.0.0/24"}`,
		`create_network{id:"open" spec{name:"open" SHOP options{key:"host-access"}} subnets:"10.2.0.0/24"}`,
		putSecret("own", "SHOP", "1"), putSecret("bank", "", "1"), putSecret("agent", "SHOP", "1"), putSecret("lent", "SHOP", "1"),
		`create_volume{spec{name:"shop_bank"}}`, `create_volume{spec{name:"shop_root" SHOP ` + rootDir + `}}`, `create_volume{spec{name:"nfs" SHOP ` + nfs + `}}`,
		service("web", "SHOP", proxy+` log{name:"syslog"}`, ""),
		service("agent", "SHOP", "", agent),
		service("files", `SHOP labels{key:"server" value:"nas"}`, "", byLabel),
		service("job", "SHOP replicated_job{completions:1}", "", secret("bank")),
		service("bank", "", "", secret("lent")+mount(`name:"shop_later-{{.Task.Slot}}"`)),
	} {
		store.Commit(parse(t, new(raftpb.Change), change))
	}
	st := store.State()
	withContainer := func(fields string) string { return service("shop_new", "SHOP", "", fields) }
	withTask := func(fields string) string { return service("shop_new", "SHOP", fields, "") }
	job, _ := st.Service("job")
	run := func(args string) string {
		return fmt.Sprintf(`set_job_status{service_id:"job" status{version:%d runs{number:9 %s}}}`, job.GetJob().GetVersion(), args)
	}
	s := NewScope(st, parse(t, new(clusterpb.User), `name:"alice" grants{role:ROLE_VIEWER} grants{role:ROLE_DEPLOYER stack:"shop"}`))

	for _, tt := range []struct{ change, want string }{
		{withContainer(secret("own") + mount(`name:"{{.Service.Name}}-{{.Task.Slot}}" SHOP`) + ` cap_add:"CAP_CHOWN"`), ok},
		{withContainer("privileged:true"), "privileged container"},
		{withContainer(`cap_add:"ALL"`), "capability ALL"},
		{withContainer(`devices{path:"/dev/sda"}`), "a device"},
		{withContainer(`device_rules:"b *:* rwm"`), "a device"},
		{withContainer(`seccomp:"unconfined"`), "security option"},
		{withContainer("open_paths:true"), "security option"},
		{withContainer(`ulimits{name:"rtprio" soft:0 hard:99}`), "rtprio"},
		{withContainer(`ulimits{name:"nice" soft:-1 hard:-1}`), "nice"},
		{withContainer(`ulimits{name:"memlock" soft:-1 hard:-1}`), ok},
		{withContainer(`mounts{target:"/host" read_only:true bind{source:"/"}}`), "bind mount"},
		{withContainer(`} containers{role:ROLE_SIDECAR name:"side" privileged:true`), "privileged container"},
		{withContainer(`} containers{role:ROLE_INIT name:"init" ` + secret("bank")), scope},
		{withTask("pid:NAMESPACE_MODE_HOST"), "pid namespace"},
		{withTask(`networks{network:"host"}`), "network namespace"},
		{withTask(`networks{network:"open"}`), "host access"},
		{withTask(proxy), scope},
		{withTask(`placement{affinities:"service!=bank,required"}`), scope},
		{withTask(`placement{affinities:"service!=bank_later,required"}`), scope},
		{withTask(`placement{affinities:["service!=web,required", "service!=shop_later,required", "service==bank,required", "service!=bank"]}`), ok},
		{withTask(`log{name:"syslog"}`), "log driver"},
		{service("new", "SHOP ports{published:22 target:22 mode:MODE_HOST}", "", ""), "port 22"},
		{service("new", `SHOP ports{published:2378 target:80 host_ip:"127.0.0.1"}`, "", ""), "port 2378"},
		{service("new", "SHOP priority:1", "", ""), "priority"},

		{withContainer(mount("")), ok},
		{withContainer(mount(`name:"nfs"`)), ok},
		{withContainer(mount(rootDir)), "directory or device"},
		{withContainer(mount(nfs)), "driver options"},
		{withContainer(mount(`name:"shop_root"`)), "directory or device"},
		{withContainer(mount(`name:"shop_bank" SHOP`)), scope},
		{withContainer(mount(`name:"shop_b{{.Service.Labels.x}}" SHOP`)), scope},
		{withContainer(mount(`name:"shop_b {{- .Service.Labels.x}}" SHOP`)), scope},
		{withContainer(mount(`name:"shop_later-7" SHOP`)), "another service mounts"},
		{withContainer(mount(`name:"bank_data" SHOP`)), `must begin with "shop_"`},
		{withContainer(mount(`name:"shop_agent" SHOP`)), "privileged service agent"},
		{`create_volume{spec{name:"shop_new" SHOP options{key:"size" value:"1g"}}}`, ok},
		{`create_volume{spec{name:"shop_new" SHOP ` + nfs + `}}`, "driver options"},
		{`create_volume{spec{name:"shop_new" SHOP} policy{secrets{key:"password" value:"bank"}}}`, "with secrets"},
		{`create_volume{spec{name:"shop_later-7" SHOP}}`, "another service mounts"},
		{`remove_volume{name:"shop_bank"}`, scope},

		{service("web", "SHOP", proxy+` log{name:"syslog"}`, `env:"A=1"`), ok},
		{service("web", "SHOP", `networks{network:"proxy" aliases:"login"}`, ""), scope},
		{service("web", "", "", ""), scope},
		{service("bank", "SHOP", "", ""), scope},
		{`delete_service{id:"bank"}`, scope},
		{service("agent", "SHOP replicated{replicas:3}", "", agent), ok},
		{service("agent", "SHOP", "", agent+` env:"LD_PRELOAD=x"`), "privileged container"},
		{service("files", `SHOP labels{key:"server" value:"nas,bind"}`, "", byLabel), "templated from labels"},
		{run(""), ok},
		{run(`args:"cat"`), scope},
		{`change_stack{name:"shop" ` + strings.Replace(withContainer("privileged:true"), "put_service", "services", 1) + `}`, "privileged container"},

		{putSecret("own", "SHOP", "2"), ok},
		{putSecret("bank", "SHOP", "1"), scope},
		{putSecret("lent", "SHOP", "2"), scope},
		{putSecret("agent", "SHOP", "2"), "privileged container"},
		{putSecret("new", `SHOP driver:"vault"`, ""), "a driver"},
		{`create_network{id:"n" spec{name:"n" SHOP} subnets:"10.3.0.0/24"}`, ok},
		{`create_network{id:"n" spec{name:"n" SHOP subnets{subnet:"8.8.8.0/24"}} subnets:"8.8.8.0/24"}`, "custom subnet"},
		{`create_network{id:"ingress" spec{name:"n" SHOP ingress:true} subnets:"10.3.0.0/24"}`, "the ingress network"},
		{`put_user{user{name:"alice"}}`, "role admin"},
	} {
		change := parse(t, new(raftpb.Change), tt.change)
		if old, exists := st.Service(change.GetPutService().GetId()); exists {
			change.GetPutService().Version = old.GetVersion()
		}
		if old, exists := st.File(change.GetPutFile().GetId()); exists {
			change.GetPutFile().Version = old.GetVersion()
		}
		err := s.Change(access.UpdateService, change)
		if tt.want == ok && err != nil || tt.want != ok && (!errdefs.IsPermissionDenied(err) || !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s: %v, want %q", tt.change, err, tt.want)
		}
	}

	// A task may have an older spec than its service.
	store.Commit(parse(t, new(raftpb.Change), `create_task{task{id:"old" service_id:"web" spec{containers{} containers{name:"side" privileged:true}}}}`))
	if err := NewScope(store.State(), s.user).Request(access.ExecService, &insidepb.StatPathRequest{ContainerId: "old"}); !errdefs.IsPermissionDenied(err) {
		t.Errorf("container access to a task with a privileged sidecar: %v, want permission denied", err)
	}
	if err := s.Request(access.UpdateService, &emptypb.Empty{}); !errdefs.IsPermissionDenied(err) {
		t.Errorf("an unknown request type: %v, want permission denied", err)
	}
}

// TestPrivilegesApplyUntilRemovalIsRolledOut covers a service whose privileges an admin has removed. A deployer then
// tries to access objects that still have those privileges or would regain them.
func TestPrivilegesApplyUntilRemovalIsRolledOut(t *testing.T) {
	volume := mount(`name:"shop_agent" SHOP`)
	store := apitest.New(t)
	change := func(text string) *raftpb.Change {
		c := parse(t, new(raftpb.Change), text)
		if old, exists := store.State().Service(c.GetPutService().GetId()); exists {
			c.GetPutService().Version = old.GetVersion()
		}
		return c
	}
	alice := parse(t, new(clusterpb.User), `name:"alice" grants{role:ROLE_DEPLOYER stack:"shop"}`)
	try := func(text, want string) {
		t.Helper()
		err := NewScope(store.State(), alice).Change(access.UpdateService, change(text))
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
	update, share := service("agent", "SHOP update{failure_action:FAILURE_ACTION_ROLLBACK}", "", `command:"false"`), service("shop_new", "SHOP", "", volume)
	store.Commit(change(`create_cluster{id:"c" format:2}`), change(service("agent", "SHOP", "", "privileged:true "+volume)))
	store.Commit(change(service("agent", "SHOP", "", "")))
	try(update, "failed update rolls back to")
	try(share, "privileged service agent")

	svc, _ := store.State().Service("agent")
	store.Commit(change(fmt.Sprintf(`set_update_status{service_id:"agent" spec_version:%d status{version:%d state:STATE_COMPLETED}}`, svc.GetSpecVersion(), svc.GetUpdate().GetVersion())))
	try(update, "")
	try(share, "")

	store.Commit(change(`create_task{task{id:"old" service_id:"agent" spec{containers{privileged:true ` + volume + `}}}}`))
	try(share, "privileged service agent")
}
