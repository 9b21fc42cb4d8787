package peer

import (
	"testing"

	"github.com/muster/muster/integration/nodes"
)

// dockerdScript passes its own configuration files. Otherwise the daemons would read the host's files, and
// write to /opt. It uses subdirectories, so that muster can run on the same host.
const dockerdScript = `
	RUN=$RUN/d STATE=$STATE/d; mkdir -p $RUN $STATE
	printf '%s\n' 'version = 2' 'disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]' >$RUN/containerd.toml
	echo "$CONFIG" >$RUN/daemon.json
	containerd --config $RUN/containerd.toml --address $RUN/containerd.sock --root $STATE/containerd --state $RUN/containerd &
	# Restart dockerd after a clean exit.
	while dockerd --config-file $RUN/daemon.json --host unix://$SOCKET --containerd $RUN/containerd.sock \
		--data-root $STATE/docker --exec-root $RUN/docker --pidfile $RUN/docker.pid \
		--exec-opt native.cgroupdriver=cgroupfs --cgroup-parent $CGROUP; do :; done`

// Dockerd starts Debian's dockerd on a host. config is its daemon.json. SIGTERM restarts it.
func Dockerd(t testing.TB, host *nodes.Node, socket, config string) {
	t.Helper()
	Start(t, host, socket, dockerdScript, "PATH="+Path(t), "SOCKET="+socket, "CONFIG="+config)
}
