package engine

import (
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/pod"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func TestJoinedNetworkBelongsToTheEndOfTheChain(t *testing.T) {
	const joins = `network_mode:NETWORK_MODE_CONTAINER network_container:`
	run(t, func(r *rig) {
		owner := r.started("owner", r.spec(`task{hostname:"www"} domain_name:"example.com"`))
		middle := r.started("middle", r.spec(joins+`"owner"`))
		last := r.started("last", r.spec(joins+`"middle" ipc_container:"middle"`))
		got := r.runs[last]
		if got.Network.ID != owner || got.IPC.ID != middle || got.PID != nil || r.resources["netns "+last] {
			r.Errorf("joined the network of %v, the IPC of %v and the PIDs of %v", got.Network, got.IPC, got.PID)
		}
		r.expectList("host and domain", []string{got.Task.GetSpec().GetHostname(), got.DomainName}, "www", "example.com")

		r.stop(middle)
		r.stop(owner)
		r.expectError(r.start(middle), errdefs.ErrFailedPrecondition, "container owner is exited")
		r.must(r.remove(owner, false))
		r.expectError(r.start(middle), errdefs.ErrInvalidArgument, "No such container")
	})
}

func TestLinkHasDockersVariablesAndNeedsAReachableTarget(t *testing.T) {
	run(t, func(r *rig) {
		db := r.create("db", r.main(`env:["USER=me", "HOME=/me"]`), r.spec(`exposed_ports:["53/udp", "80"]`))
		web := r.create("web", func(s *standalonepb.Spec) { s.Endpoints[0].Links = []string{"db:my-db"} })
		r.expectError(r.start(web), errdefs.ErrFailedPrecondition, "non running container: /db AS /web/my-db")
		r.must(r.start(db))
		r.must(r.start(web))
		r.expectList("environment", pod.Main(r.runs[web].Task.GetSpec()).GetEnv(),
			"MY_DB_NAME=/web/my-db", "MY_DB_PORT=tcp://192.0.2.2:80",
			"MY_DB_PORT_80_TCP=tcp://192.0.2.2:80", "MY_DB_PORT_80_TCP_ADDR=192.0.2.2", "MY_DB_PORT_80_TCP_PORT=80", "MY_DB_PORT_80_TCP_PROTO=tcp",
			"MY_DB_PORT_53_UDP=udp://192.0.2.2:53", "MY_DB_PORT_53_UDP_ADDR=192.0.2.2", "MY_DB_PORT_53_UDP_PORT=53", "MY_DB_PORT_53_UDP_PROTO=udp",
			"MY_DB_ENV_USER=me")

		r.stop(web)
		r.must(r.disconnect(db, defaultBridge))
		r.expectError(r.start(web), errdefs.ErrFailedPrecondition, "does not belong to the default network")
	})
}
