package resolver_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestDeployersTagRunsOnlyWithinTheirRights(t *testing.T) {
	const rejected = "tagged by a deployer"
	d := newDeployment(t, true)
	report := func(name string) {
		d.store.Commit(state.ObserveNode(&raftpb.ObserveNode{Id: "n", Images: &raftpb.NodeImages{Images: []*clusterpb.NodeImage{
			{Name: name, Digest: staleDigest, Loaded: true, TaggedAt: 1},
		}}}))
	}
	addDeployer := func(name, pattern string) {
		d.store.Commit(state.PutUser(&clusterpb.User{Name: name, Grants: []*clusterpb.Grant{{Role: access.Deployer, NamePattern: pattern}}}))
	}
	expect := func(desc, want string, err error) {
		t.Helper()
		if (err != nil) != (want != "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", desc, err, want)
		}
	}
	write := func(c *clusterpb.ContainerSpec) error {
		_, err := d.write(specOf(c), false, false)
		return err
	}
	plain, privileged := &clusterpb.ContainerSpec{Image: d.image}, &clusterpb.ContainerSpec{Image: d.image, Privileged: true}

	report(d.image + "@" + staleDigest)
	expect("the author was removed", rejected, write(plain))
	addDeployer("ann", "*")
	expect("privileged", rejected, write(privileged))
	_, err := d.deploy(specOf(privileged), false, false)
	expect("privileged in a stack", rejected, err)
	_, err = d.services.CreateService(t.Context(), &controlpb.CreateServiceRequest{Spec: specOf(privileged), Resolve: controlpb.ResolveImages_RESOLVE_IMAGES_NEVER})
	expect("unresolved", rejected, err)

	d.expect(nil, write(plain), staleDigest, "", "")
	_, err = d.services.UpdateService(t.Context(), &controlpb.UpdateServiceRequest{Service: "web", Spec: specOf(privileged)})
	expect("privileges added later", rejected, err)

	addDeployer("bob", "app")
	expect("outside a writer's scope", rejected, write(&clusterpb.ContainerSpec{Image: d.image, Args: []string{"new"}}))
	_, err = d.services.ScaleService(t.Context(), &controlpb.ScaleServiceRequest{Service: "web", Replicas: 2})
	expect("scaled", "", err)
	expect("pinned by Docker's client", rejected, write(&clusterpb.ContainerSpec{Image: d.image + "@" + staleDigest, Privileged: true}))
	expect("by digest", "", write(&clusterpb.ContainerSpec{Image: strings.TrimSuffix(d.image, ":latest") + "@" + staleDigest, Privileged: true}))

	report(d.image)
	expect("accepted", "", write(privileged))

	d.store.Commit(state.PutNode(&raftpb.PutNode{Id: "w", Spec: &clusterpb.NodeSpec{}, Role: clusterpb.NodeRole_NODE_ROLE_WORKER}),
		state.ObserveNode(&raftpb.ObserveNode{Id: "w", Images: &raftpb.NodeImages{Images: []*clusterpb.NodeImage{
			{Name: d.image + "@" + staleDigest, Digest: staleDigest, Loaded: true, TaggedAt: 1},
		}}}))
	expect("reported by a worker", "", write(&clusterpb.ContainerSpec{Image: d.image, Privileged: true, Args: []string{"newer"}}))
}

// Two teams may write the same names, and neither may update the service.
func TestRegistrysImageIsNotADeployersTag(t *testing.T) {
	const rejected = "ann (deployer,name=app) may write that name, but may not update service web"
	for name, test := range map[string]struct {
		steps, registry string
		status          int32
		err             string
	}{
		"built":                       {"deployer m 21", currentDigest, 0, rejected},
		"built, registry down":        {"deployer m 21", rebuiltDigest, http.StatusServiceUnavailable, rejected},
		"built again elsewhere":       {"deployer m 21, deployer-push m 21, deployer n 22", currentDigest, 0, rejected},
		"pushed by another client":    {"deployer m 21", rebuiltDigest, 0, ""},
		"pushed":                      {"deployer m 21, deployer-push m 21", rebuiltDigest, 0, ""},
		"pushed, registry down":       {"deployer m 21, deployer-push m 21", rebuiltDigest, http.StatusServiceUnavailable, ""},
		"pushed, and then removed":    {"deployer m 21, deployer-push m 21, rmi m", rebuiltDigest, 0, ""},
		"pushed, manager was removed": {"deployer m 21, deployer-push m 21, remove m", rebuiltDigest, 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			d := newRebuild(t)
			d.store.Commit(state.PutUser(&clusterpb.User{Name: "ann", Grants: []*clusterpb.Grant{{Role: access.Deployer, NamePattern: "app"}}}))
			d.run(test.steps)
			d.latest.Store(&test.registry)
			d.status.Store(test.status)
			for _, write := range []func(*clusterpb.ServiceSpec, bool, bool) ([]string, error){d.deploy, d.write} {
				_, err := write(specOf(&clusterpb.ContainerSpec{Image: d.image, Args: []string{fmt.Sprint(d.store.State().Index)}}), false, false)
				if (err != nil) != (test.err != "") || err != nil && !strings.Contains(err.Error(), test.err) {
					t.Errorf("error = %v, want %q", err, test.err)
				}
			}
		})
	}
}
