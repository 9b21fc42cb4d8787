package authz

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// TestACMEForDeployers covers a deployer in whose scope the secrets of the ACME settings are. The secret "eab" does not
// exist yet.
func TestACMEForDeployers(t *testing.T) {
	store := apitest.New(t)
	for _, change := range []string{
		`create_cluster{id:"c" format:4 spec{acme{eab_secret:"eab" dns{secret:"tsig"}}}}`, putSecret("tsig", "SHOP", "1"),
		service("vault", `routes{host:"bank.org" port:80}`, "", ""), service("web", `SHOP routes{host:"shop.org" port:80}`, "", ""),
	} {
		store.Commit(parse(t, new(raftpb.Change), change))
	}
	s := NewScope(store.State(), parse(t, new(clusterpb.User), `name:"alice" grants{role:ROLE_DEPLOYER stack:"shop"}`))
	change := func(text string) error { return s.Change(access.UpdateService, parse(t, new(raftpb.Change), text)) }
	f, _ := s.st.FileByName(file.Secret, "tsig")
	update := parse(t, new(raftpb.Change), putSecret("tsig", "SHOP", "2"))
	update.GetPutFile().Version = f.GetVersion()
	mounts := &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Files: []*clusterpb.FileReference{{Kind: file.Secret, Name: "tsig"}}}}}
	for name, err := range map[string]error{
		"create": change(putSecret("eab", "SHOP", "1")),
		"update": s.Change(access.UpdateFile, update),
		"mount":  s.checkCode(access.Stack("shop"), nil, mounts),
		"serve":  change(service("new", `SHOP routes{host:"new.org" port:80 tls:TLS_SECRET secret:"tsig"}`, "", "")),
	} {
		if !errdefs.IsPermissionDenied(err) || !strings.Contains(err.Error(), "a credential of the ACME settings") {
			t.Errorf("%s: %v", name, err)
		}
	}
	for host, allowed := range map[string]bool{"shop.org": true, "bank.org": false, "missing.org": false} {
		if err := s.Request(access.UpdateService, &controlpb.RetryCertificateRequest{Host: host}); (err == nil) != allowed {
			t.Errorf("retry %s: %v", host, err)
		}
	}
}
