package service_test

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/apitest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// TestSecretsMatchByNameOnly checks that a wrong name does not resolve to a secret whose ID starts with that name.
func TestSecretsMatchByNameOnly(t *testing.T) {
	for name, found := range map[string]bool{"key": true, "db": false, "db1": false} {
		s := newStore(t, web())
		s.Commit(state.PutFile(&raftpb.PutFile{Id: "db1", Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: "key"}, Content: []byte("x")}))
		having := func(spec *clusterpb.ServiceSpec) *clusterpb.ServiceSpec {
			pod.Main(spec.GetTask()).Files = []*clusterpb.FileReference{{Kind: file.Secret, Name: name}}
			return spec
		}
		_, err := serve(s).CreateService(apitest.Request(t, "r1"), createWithoutResolving(having(specNamed("app"))))
		_, again := serve(s).UpdateService(apitest.Request(t, "r2"), &controlpb.UpdateServiceRequest{
			Service: "web", Spec: having(web()), Resolve: controlpb.ResolveImages_RESOLVE_IMAGES_NEVER,
		})
		if !found {
			checkRejected(t, err, again, errdefs.IsNotFound, `no secret "`+name+`"`)
		} else if err != nil || again != nil {
			t.Error(err, again)
		}
	}
}

// TestMountsInsideConfigs checks that only a tree can contain mounts, and only once all nodes support such mounts.
func TestMountsInsideConfigs(t *testing.T) {
	archive, err := configtree.Pack(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"tree": "", "secret-tree": "", "secret-plain": "mount at /app/cache: secret secret-plain is a file at /app",
		"plain": "mount at /app/cache: config plain is a file at /app", "early": "a mount inside a config tree needs state format 3",
	} {
		s, app, cluster := newStore(t, web()), specNamed("app"), &raftpb.CreateCluster{Id: "c", Format: format.Third}
		if name == "early" {
			cluster.Format = format.Second
		}
		s.Commit(state.CreateCluster(cluster))
		kind := file.Config
		if strings.HasPrefix(name, "secret") {
			kind = file.Secret
		}
		s.Commit(state.PutFile(&raftpb.PutFile{Id: "f1", Spec: &clusterpb.FileSpec{Kind: kind, Name: name, Tree: !strings.HasSuffix(name, "plain")}, Content: archive}))
		c := pod.Main(app.GetTask())
		c.Files = []*clusterpb.FileReference{{Kind: kind, Name: name, Target: "/app"}}
		c.Mounts = []*clusterpb.Mount{{Target: "/app/cache", Source: &clusterpb.Mount_Tmpfs{Tmpfs: &clusterpb.TmpfsMount{}}}}
		_, err := serve(s).CreateService(apitest.Request(t, "r1"), createWithoutResolving(app))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
	}
}

func TestOnlyPlainTreesAreWritable(t *testing.T) {
	archive, err := configtree.Pack(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for name, valid := range map[string]bool{"tree": true, "template": false, "plain": false} {
		s, app := newStore(t, web()), specNamed("app")
		s.Commit(state.CreateCluster(&raftpb.CreateCluster{Id: "c", Format: format.Seventh}))
		config := &clusterpb.FileSpec{Kind: file.Config, Name: name, Tree: name != "plain", Template: name == "template"}
		s.Commit(state.PutFile(&raftpb.PutFile{Id: "f1", Spec: config, Content: archive}))
		pod.Main(app.GetTask()).Files = []*clusterpb.FileReference{{Kind: file.Config, Name: name, Writable: true}}
		_, err := serve(s).CreateService(apitest.Request(t, "r1"), createWithoutResolving(app))
		if (err == nil) != valid || err != nil && !strings.Contains(err.Error(), "cannot be writable") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
