package guest

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/servers"
	"github.com/muster/muster/integration/pack"
)

// DebianHostOverSSH adds an empty guest to a cluster, through sudo with a password, behind ufw and then firewalld.
func DebianHostOverSSH(t *testing.T) {
	t.Helper()
	if runtime.GOARCH != "amd64" {
		t.Skip("needs an amd64 host")
	}
	dist := servers.Pack(t, filepath.Join(needs.Runtime(t, "muster", "tools/nfpm"), "muster"), "PACKAGES=deb", "GZIP_LEVEL=1")
	if _, err := nodes.Output(t.Context(), "sed", "-i", "/tar.gz/d", filepath.Join(dist, "SHA256SUMS")); err != nil {
		t.Fatal(err)
	}
	rack := nodes.Build(t, nodes.Config{Nodes: 1, Spare: 1})
	s := &scenario{second: rack.Nodes[0], guest: boot(t, rack, platform{"bookworm", "amd64", "bin"}, t.TempDir())}
	s.must(`useradd --create-home --groups sudo admin; echo admin:secret | chpasswd
		cp -r /root/.ssh /home/admin; chown -R admin /home/admin/.ssh
		ufw allow 22/tcp; ufw --force enable`)
	c := fleet.Make(rack, t, 1)
	c.Load(pack.Nginx("nginx:latest"), s.second)
	s.second.MustMuster("swarm", "update", "--dispatcher-heartbeat", "30s")
	s.second.MustMuster("service", "create", "-q", "-p", fmt.Sprint(servicePort, ":80"), "--update-monitor", "0s", "nginx:latest")

	bin := t.TempDir()
	s.wrapSSH(bin)
	// The command resumes, so it is repeated if the emulated guest exceeds one of its timeouts.
	add := func(firewall string) {
		t.Helper()
		nodes.Eventually(t, "node add to succeed", 2*timeout, func() error {
			cmd := s.second.MusterCommand(t.Context(), "node", "add", "--from", dist, "--open-firewall", "admin@"+s.host.Addr.String())
			cmd.Env = append(cmd.Env, "PATH="+bin+":"+os.Getenv("PATH"), "MUSTER_SUDO_PASSWORD=secret")
			out, err := cmd.CombinedOutput()
			t.Logf("%s", out)
			if err == nil && !strings.Contains(string(out), "configuring "+firewall) {
				return fmt.Errorf("%s was not configured", firewall)
			}
			return err
		})
		s.eventually("the service to respond through the guest", "", func() (string, error) {
			_, err := s.client.Get(fmt.Sprintf("http://%s:%d/quiet", s.host.Addr, servicePort))
			return "", err
		})
		s.checkClusterPortIsClosed()
	}
	add("ufw")
	s.expect("systemctl is-enabled muster; dpkg-query -W -f '${db:Status-Status}' muster", "enabled\ninstalled")
	s.must("ufw disable; systemctl enable --now firewalld")
	add("firewalld")
	s.await("firewall-cmd --permanent --list-rich-rules | grep -c "+s.second.Addr.String(), "5")
}

// wrapSSH writes an ssh command to dir that has the guest's key, and accepts its host key.
func (g *guest) wrapSSH(dir string) {
	g.t.Helper()
	wrapper := fmt.Sprintf("#!/bin/sh\nexec /usr/bin/ssh -F none -i %s/key -oStrictHostKeyChecking=accept-new -oUserKnownHostsFile=%s/hosts -oServerAliveInterval=60 \"$@\"", g.cache, dir)
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(wrapper), 0o700); err != nil {
		g.t.Fatal(err)
	}
}
