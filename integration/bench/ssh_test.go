package bench

import (
	"path/filepath"
	"testing"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes/servers"
)

// BenchmarkSSH turns three empty servers into a cluster, and compares that with copying and unpacking the release on
// the same schedule: one server first, and then the others in parallel. The laptop's uplink has each rate in turn.
func BenchmarkSSH(b *testing.B) {
	dist := servers.Pack(b, filepath.Join(needs.Runtime(b, "muster"), "muster"), "PACKAGES=")
	for _, rate := range []string{"100mbit", "1gbit"} {
		b.Run(rate, func(b *testing.B) {
			s := servers.Boot(b, 3)
			s.Must("ln -s " + dist + " dist; tc qdisc add dev eth0 root tbf rate " + rate + " burst 1mb latency 50ms")
			with := func(name, script string) contender {
				return contender{name, func(measure stopwatch) {
					measure("setup", func() { s.Must(script) })
					s.Reinstall()
				}}
			}
			compareCold(b, 3,
				with("copy", `copy() { scp dist/*.tar.gz root@$1:/var/tmp; ssh root@$1 'tar -C /usr/local -xzf /var/tmp/*.tar.gz'; }
					copy $N1; copy $N2 & second=$!; copy $N3; wait $second`),
				with("muster", "muster swarm init --from dist root@$N1; muster node add --from dist root@$N2 root@$N3"))
		})
	}
}
