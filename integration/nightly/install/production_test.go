package install

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/integration/internal/minio"
	"github.com/muster/muster/integration/internal/pebble"
	"github.com/muster/muster/integration/internal/peer"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/servers"
)

// standaloneOverSSH checks that the container commands and Compose also use the laptop's context.
const standaloneOverSSH = `muster run --rm debian:12-slim hostname | grep .
	echo 'services:
  first: &job {image: "debian:12-slim", network_mode: none, command: "true"}
  second: {<<: *job, depends_on: {first: {condition: service_completed_successfully}}}' >trial.yaml
	muster compose -p trial -f trial.yaml run --rm second; muster compose -p trial -f trial.yaml down`

// fastCompression saves most of the CPU time of the five commands that pack the laptop's installation.
const fastCompression = `printf '#!/bin/sh\nexec %s --fast=10\n' "$(command -v zstd)" >zstd; install zstd bin`

// TestProduction runs every command of the production guide on a laptop, and compares the output with the page. The
// fourth server replaces the lost one.
func TestProduction(t *testing.T) {
	t.Parallel()
	p := newProduction(t)

	p.follow("swarm init")
	p.sh("muster image load -i " + peer.Archive(t, story.PostgresWithClients("postgres:17")))
	p.sh("muster image load -i " + peer.Archive(t, story.ShopBase()))
	story.WantOutput(t, p.sh("muster info"), "Data Path Encrypted: true")
	p.Must(standaloneOverSSH)

	p.follow("stack deploy")
	p.follow("--data tea")
	story.WantOutput(t, p.sh("! muster stack run -e DB_PASSWORD_FILE=/www/health web ./migrate"), "password authentication failed")
	key := regexp.MustCompile(`/\S+\.key`).FindString(p.follow("backup setup"))
	p.sh("cp " + key + " ~/backup.key")
	p.follow("notify add")
	p.await(`muster backup status --format '{{.Name}} {{.TestPassed}}' | grep 'shop_db .* ago'`)
	p.follow("backup status")

	p.follow("stack deploy")
	snapshot := regexp.MustCompile(`before-job\.shop_migrate\.[\d-]+`).FindString(p.follow("stack rollback"))
	p.replace("before-job.shop_migrate.20270103-101500", snapshot)
	p.follow("snapshot restore")
	p.sh("muster stack exec web sh -c '! grep oops schema.sql'")

	p.follow("--data milk") // no backup has this row
	p.loseDatabaseServer()
	p.follow("backup restore --lost shop")
	p.follow("node rm")

	p.Reinstall()
	p.sh("rm compose.yaml db_password.txt; : >../alerts")
	p.visit(p.Nodes[2])
	p.follow("backup restore -i")
	p.sh("muster notify test ops; test -s ../alerts")
	story.WantOutput(t, p.sh("muster --host ssh://root@$N3 swarm leave"), "This node has left the cluster.")
	if len(p.blocks) > 0 {
		t.Errorf("the test does not run %s", p.blocks[0].Commands[0].At)
	}
}

// production is a reader of the production guide.
type production struct {
	*servers.Servers
	t            *testing.T
	blocks       []manual.Block // the commands that have not run yet
	replacements []string       // pairs of a placeholder on the page and its value
	prelude      string         // restores the shell's directory and variables
}

func newProduction(t *testing.T) *production {
	t.Helper()
	needs.Programs(t, "curl", "openssl", "script", "zstd")
	minioProgram, pebbleProgram := needs.Cached(t, "minio/bin/minio"), needs.Cached(t, "pebble/pebble")
	p := &production{Servers: servers.Boot(t, 4), t: t, prelude: "exec 2>&1; cd shop\n"}
	p.Must(fastCompression)
	p.Must("cp -r " + filepath.Join(checkout.Dir(), "docs/recipes/shop") + " .")
	for _, b := range manual.Read(t, "production.md", story.Document(t, "guides/production.md"), func(string) bool { return false }) {
		if b.File == "" {
			p.blocks = append(p.blocks, b)
		} else {
			b.Write(t, filepath.Join(p.Laptop, "shop"))
		}
	}
	for i, n := range p.Nodes {
		p.replace(fmt.Sprint("192.0.2.", 10+i), n.Addr.String(), fmt.Sprint("192.0.2.", 20+i), n.Addr.String())
	}
	p.replace("https://s3.example.com", minio.Start(t, minioProgram, p.Rack), "acme-backups", "acme")
	p.replace("YOUR_KEY_ID", minio.User, "YOUR_SECRET_KEY", minio.Password)
	p.replace("https://hooks.example.org", p.receiveAlerts())

	ca := pebble.Start(t, fleet.Of(p.Rack, t), pebbleProgram, 90*24*time.Hour, map[string]netip.Addr{"shop.example.org.": p.Nodes[0].Addr})
	close(ca.Resume)
	p.replace("swarm init", fmt.Sprintf("swarm init --acme-directory https://%s:14000/dir --acme-ca %s", ca.Host.Addr, ca.Path("server.pem")))
	p.Must(fmt.Sprintf("curl -fsS --cacert %s -o root.pem https://%s:15000/roots/0", ca.Path("server.pem"), ca.Host.Addr))
	p.visit(p.Nodes[1])
	return p
}

func (p *production) replace(pairs ...string) { p.replacements = append(p.replacements, pairs...) }

// receiveAlerts returns the URL of a receiver that appends each message to the laptop's file "alerts".
func (p *production) receiveAlerts() string {
	p.t.Helper()
	file, err := os.OpenFile(filepath.Join(p.Laptop, "alerts"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		p.t.Fatal(err)
	}
	listener, err := p.Clients[0].Listen(p.t.Context(), p.Clients[0].Addr.String()+":8080")
	if err != nil {
		p.t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(file, r.Body) })}
	go func() { _ = server.Serve(listener) }()
	p.t.Cleanup(func() { _, _ = server.Close(), file.Close() })
	return "http://" + listener.Addr().String()
}

// visit makes curl resolve the shop's domain to a server, and trust Pebble.
func (p *production) visit(n *nodes.Node) {
	p.t.Helper()
	p.Must(`printf '%s\n' silent show-error fail max-time=30 "cacert=$PWD/root.pem" resolve=shop.example.org:443:` + n.Addr.String() + ` >~/.curlrc`)
}

func (p *production) sh(script string) string {
	p.t.Helper()
	return p.Must(p.prelude + script)
}

// await repeats a script until it succeeds.
func (p *production) await(script string) {
	p.t.Helper()
	p.Eventually(script, 5*time.Minute, func() error {
		if r := p.Run(p.prelude + script + " || { sleep 1; false; }"); r.Exit != 0 {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}

// follow runs the page's next block, which must contain a command, and returns the last output.
func (p *production) follow(command string) (output string) {
	p.t.Helper()
	examples := p.blocks[0].Commands
	p.blocks = p.blocks[1:]
	if !slices.ContainsFunc(examples, func(e manual.Example) bool { return strings.Contains(e.Command, command) }) {
		p.t.Fatalf("%s: the block does not contain %q", examples[0].At, command)
	}
	for _, e := range examples {
		line, start := strings.NewReplacer(p.replacements...).Replace(e.Command), time.Now()
		switch {
		case strings.HasPrefix(line, "export "):
			p.prelude += line + "\n"
		case strings.HasPrefix(line, "curl "): // waits for the certificate and for the start of Postgres, but not for rows
			p.await("curl https://shop.example.org && curl https://shop.example.org")
		case strings.Contains(line, " restore "): // confirms on a terminal
			line = "echo y | script --quiet --return --command '" + line + "' /dev/null"
		}
		r := p.Run(p.prelude + line)
		output = r.Stdout
		p.t.Logf("$ %s (%s)\n%s", e.Command, time.Since(start).Round(time.Second), output)
		e.Check(p.t, r.Exit, output)
	}
	return output
}

// loseDatabaseServer cuts the power once the standby has all rows, and waits for the alert.
func (p *production) loseDatabaseServer() {
	p.t.Helper()
	p.sh("date +%s >../written; muster volume update --standby-interval 5s shop_db")
	p.await(`test "$(muster volume inspect --format '{{.Protection.StandbyCapturedAt.Unix}}' shop_db)" -gt "$(cat ../written)"`)
	p.sh("muster volume update --standby-interval default shop_db")

	name := strings.TrimSpace(p.sh("muster stack ps --filter desired-state=running --format '{{.Node}}' db"))
	lost := slices.IndexFunc(p.Nodes, func(n *nodes.Node) bool { return n.Name == name })
	if lost < 0 {
		p.t.Fatalf("the database runs on %q", name)
	}
	p.replace("server2", name)
	p.visit(p.Nodes[(lost+1)%3])
	p.sh(": >../alerts")
	p.Nodes[lost].Kill()
	p.await(`grep '"status":"started","code":"node-unreachable"[^}]*"name":"` + name + `"' ../alerts`)
	p.await(`muster stack ps --filter desired-state=running --format '{{.Node}} {{.CurrentState}}' web | grep -v ` + name + ` | grep -c Running | grep -x 2`)
}
