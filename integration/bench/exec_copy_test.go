package bench

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// remoteTask starts a manager and a worker, which runs the task "box".
func remoteTask(b *testing.B) (manager, worker *nodes.Node) {
	b.Helper()
	c := fleet.Start(b, 2, 1)
	manager, worker = c.Nodes[0], c.Nodes[1]
	c.Load(pack.Busybox("busybox:latest"))
	manager.MustMuster("service", "create", "-q", "--name", "box", "--update-monitor", "0s", "--constraint", "node.role==worker", "busybox", "sleep", "1d")
	return manager, worker
}

// BenchmarkExec measures "muster exec box true" on another node, from client start to exit. As a
// baseline it also times a client that does nothing.
func BenchmarkExec(b *testing.B) {
	manager, _ := remoteTask(b)
	var total, client []time.Duration
	for range 30 {
		total = append(total, timed(func() { manager.MustMuster("exec", "box", "true") }))
		client = append(client, timed(func() { manager.MustMuster("--version") }))
	}
	report(b, "exec-s", total)
	report(b, "client-start-s", client)
}

// BenchmarkCopy copies 100 MB to another node and back, by cp and by scp in turn.
func BenchmarkCopy(b *testing.B) {
	const megabytes = 100
	manager, worker := remoteTask(b)
	scp := startSSH(b, manager, worker)
	file, content := filepath.Join(b.TempDir(), "file"), make([]byte, megabytes*1e6)
	_, _ = rand.Read(content)
	if err := os.WriteFile(file, content, 0o600); err != nil {
		b.Fatal(err)
	}
	remote := fmt.Sprintf("%s:%s.remote", worker.Addr, file)
	for _, direction := range []struct{ name, from, to, scpFrom, scpTo string }{
		{"in", file, "box:/file", file, remote},
		{"out", "box:/file0", file + ".by-cp", remote + "0", file + ".by-scp"},
	} {
		var ours, theirs []time.Duration
		for _, n := range []string{"0", "1", "2"} { // use new file names, because cp and scp overwrite differently
			ours = append(ours, timed(func() { manager.MustMuster("cp", direction.from, direction.to+n) }))
			theirs = append(theirs, timed(func() { scp(direction.scpFrom, direction.scpTo+n) }))
		}
		slices.Sort(ours)
		slices.Sort(theirs)
		b.ReportMetric(megabytes/ours[1].Seconds(), direction.name+"-MB/s")
		b.ReportMetric(100*theirs[1].Seconds()/ours[1].Seconds(), direction.name+"-%-of-scp")
	}
}

// startSSH runs sshd with a new key on server, and returns a function that runs scp on client.
func startSSH(b *testing.B, client, server *nodes.Node) (scp func(from, to string)) {
	b.Helper()
	sshd, err := exec.LookPath("/usr/sbin/sshd")
	if err != nil {
		needs.Missing(b, "needs openssh-server")
	}
	key := filepath.Join(b.TempDir(), "key")
	if _, err := nodes.Output(b.Context(), "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key); err != nil {
		b.Fatal(err)
	}
	if err := os.MkdirAll("/run/sshd", 0o755); err != nil { // normally created by its systemd unit
		b.Fatal(err)
	}
	addr := fmt.Sprintf("%s:22", server.Addr)
	daemon := server.Command(b.Context(), sshd, "-D", "-f", os.DevNull, "-h", key, "-o", "ListenAddress="+addr, "-o", "PidFile=none",
		"-o", "AuthorizedKeysFile="+key+".pub", "-o", "StrictModes=no", "-o", "PasswordAuthentication=no", "-o", "Subsystem=sftp internal-sftp")
	if err := daemon.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = daemon.Wait() })
	nodes.Eventually(b, "sshd to listen", time.Minute, func() error {
		conn, err := client.Dial(b.Context(), "tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return func(from, to string) {
		_, err := client.Output(b.Context(), "scp", "-B", "-F", os.DevNull, "-i", key, "-o", "IdentitiesOnly=yes",
			"-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile="+os.DevNull, from, to)
		if err != nil {
			b.Fatal(err)
		}
	}
}
