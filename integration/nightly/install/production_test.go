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

	p.followSteps("swarm init")
	p.sh("muster image load -i " + peer.Archive(t, story.PostgresWithClients("postgres:17")))
	p.sh("muster image load -i " + peer.Archive(t, story.ShopBase()))
	story.WantOutput(t, p.sh("muster info"), "Data Path Encrypted: true")
	p.Must(standaloneOverSSH)

	p.followSteps("stack deploy")
	p.follow("--data tea")
	story.WantOutput(t, p.sh("! muster stack run -e DB_PASSWORD_FILE=/www/health web ./migrate"), "password authentication failed")
	key := regexp.MustCompile(`/\S+\.key`).FindString(p.followSteps("backup setup"))
	p.sh("cp " + key + " ~/backup.key")
	p.follow("notify add")
	p.await(`muster backup status --format '{{.Name}} {{.TestPassed}}' | grep 'shop_db .* ago'`)
	p.follow("backup status")
	p.sh(`test -z "$(muster findings --format '{{.Code}}')"; ! grep '"status":"started"' ../alerts`)

	p.followSteps("stack deploy")
	snapshot := regexp.MustCompile(`before-job\.shop_migrate\.[\d-]+`).FindString(p.follow("stack rollback"))
	p.replace("before-job.shop_migrate.20270103-101500", snapshot)
	p.follow("backup restore shop_db")
	p.sh("muster stack exec web sh -c '! grep oops schema.sql'")
	p.sh("sed -i /oops/d schema.sql")

	p.follow("--stack staging")
	p.sh("muster stack rm --volumes staging")
	p.addColleague()
	p.followSteps("node add")
	p.await(`muster backup status --format '{{.Name}} {{.NodeLoss}}' | grep 'shop_db .*standby'`)
	p.follow("backup status")
	p.asColleague(func() { p.sh("muster stack services") })

	p.follow("--data milk") // no backup has this row
	p.loseDatabaseServer()
	p.follow("backup restore --lost shop")
	p.asColleague(func() { p.sh("muster stack services") }) // her only server at the import is off
	p.follow("node rm")
	if output := p.sh("muster node ls"); strings.Contains(output, "ssh://") {
		t.Errorf("the removed server is still tried first:\n%s", output)
	}

	p.Reinstall()
	p.sh("rm compose.yaml db_password.txt; : >../alerts")
	p.visit(p.Nodes[0])
	p.shown = append([]string{p.Nodes[0].Addr.String(), "192.0.2.20"}, p.shown...)
	p.follow("backup restore -i")
	p.sh("muster notify test ops; test -s ../alerts")
	story.WantOutput(t, p.sh("muster --host ssh://root@$N1 swarm leave --force"), "This node has left the cluster.")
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
	shown        []string       // the same pairs in reverse, for the output
	isColleague  bool           // commands run on the second developer's computer
	prelude      string         // restores the shell's directory and variables
}

func newProduction(t *testing.T) *production {
	t.Helper()
	needs.Programs(t, "curl", "nft", "openssl", "script", "zstd")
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
		p.replace(fmt.Sprint("192.0.2.", 10+i), n.Addr.String())
		p.replace(fmt.Sprint("server", 1+i), n.Name)
	}
	p.replace("192.0.2.20", p.Nodes[0].Addr.String())
	p.replace("https://s3.example.com", minio.Start(t, minioProgram, p.Rack))
	p.replace("s3://acme-backups", "s3://acme")
	p.replacements = append(p.replacements, "YOUR_KEY_ID", minio.User, "YOUR_SECRET_KEY", minio.Password)
	p.shown = append(p.shown, p.Laptop+"/home", "/home/you")
	p.replace("https://hooks.example.org", p.receiveAlerts())

	ca := pebble.Start(t, fleet.Of(p.Rack, t), pebbleProgram, 90*24*time.Hour, map[string]netip.Addr{
		"shop.example.org.": p.Nodes[0].Addr, "staging.example.org.": p.Nodes[0].Addr,
	})
	close(ca.Resume)
	p.replace("swarm init", fmt.Sprintf("swarm init --acme-directory https://%s:14000/dir --acme-ca %s", ca.Host.Addr, ca.Path("server.pem")))
	p.Must(fmt.Sprintf("curl -fsS --cacert %s -o root.pem https://%s:15000/roots/0", ca.Path("server.pem"), ca.Host.Addr))
	p.visit(p.Nodes[0])
	return p
}

// replace makes a placeholder on the page stand for a value, in commands and in their output.
func (p *production) replace(placeholder, value string) {
	p.replacements = append(p.replacements, placeholder, value)
	p.shown = append(p.shown, value, placeholder)
}

// pageFirewall is the page's table of ports, as it applies to anyone but the reader and the servers.
const pageFirewall = `add table ip provider; add chain ip provider out { type filter hook output priority 0; };
add rule ip provider out ct state new tcp dport != { 80, 443 } reject with tcp reset`

// addColleague follows the section on a second developer. She has no SSH key and no password file, and is behind the
// page's firewall.
func (p *production) addColleague() {
	p.t.Helper()
	if out, err := p.Clients[1].Command(p.t.Context(), "nft", pageFirewall).CombinedOutput(); err != nil {
		p.t.Fatalf("nft: %v: %s", err, out)
	}
	p.follow("user create")
	p.sh(`mkdir ../alice; mv shop.mustercontext ../alice; cp -r . ../alice/shop; cd ../alice/shop
		rm db_password.txt; echo '-- by Alice' >>schema.sql`)
	p.asColleague(func() {
		p.followSteps("context import")
		p.sh("muster stack exec web grep Alice schema.sql")
		story.WantOutput(p.t, p.sh("! muster build --quiet --tag shop-admin-web ."), "permission denied")
		story.WantOutput(p.t, p.sh(`MUSTER_CONTEXT_DATA=$(cat ~/shop.mustercontext) MUSTER_CONTEXT_DIR=$PWD/../ci muster stack deploy --build`), "Stack shop is at")
	})
	story.WantOutput(p.t, p.sh("muster stack deploy"), "nothing changed") // the owner's deploy keeps her build
	story.WantOutput(p.t, p.sh("muster stack history --format '{{.Author}}'"), "alice")
	story.WantOutput(p.t, p.sh("muster audit --format json"), p.Clients[1].Addr.String())
	p.await("curl https://shop.example.org | grep tea")
}

func (p *production) asColleague(f func()) {
	p.isColleague = true
	f()
	p.isColleague = false
}

// run runs a script in the project's directory.
func (p *production) run(script string) nodes.Result {
	p.t.Helper()
	if !p.isColleague {
		return p.Run(p.prelude + script)
	}
	cmd := p.Clients[1].Command(p.t.Context(), "sh", "-ec", "exec 2>&1; cd shop\n"+script)
	cmd.Dir = filepath.Join(p.Laptop, "alice")
	cmd.Env = append(p.Command(p.t.Context(), "").Env, "HOME="+cmd.Dir)
	r, err := p.Nodes[0].Run(cmd)
	if err != nil {
		p.t.Fatal(err)
	}
	return r
}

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
	p.Must(`printf '%s\n' silent show-error fail max-time=30 "cacert=$PWD/root.pem" "resolve=*:443:` + n.Addr.String() + `" >~/.curlrc`)
}

func (p *production) sh(script string) string {
	p.t.Helper()
	r := p.run(script)
	if r.Exit != 0 {
		p.t.Fatalf("%s: exit status %d\n%s", script, r.Exit, r.Stdout)
	}
	return r.Stdout
}

// await repeats a script until it succeeds.
func (p *production) await(script string) {
	p.t.Helper()
	p.Eventually(script, 5*time.Minute, func() error {
		if r := p.run(script + " || { sleep 1; false; }"); r.Exit != 0 {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}

// followSteps is like follow, and checks that the command prints no line twice.
func (p *production) followSteps(command string) string {
	p.t.Helper()
	outputs := p.follow(command)
	seen := make(map[string]bool)
	for line := range strings.Lines(outputs) {
		if seen[line] && line != "\n" {
			p.t.Errorf("%s prints %q twice", command, line)
		}
		seen[line] = true
	}
	return outputs
}

// follow runs the page's next block, which must contain a command. It returns the output of the block's commands, apart
// from those that print only a name.
func (p *production) follow(command string) (outputs string) {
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
			get := "curl " + line[strings.Index(line, "https://"):]
			p.await(get + " && " + get)
		case strings.Contains(line, " restore "): // confirms on a terminal
			line = "echo y | script --quiet --return --command '" + line + "' /dev/null"
		}
		r := p.run(line)
		if strings.Contains(r.Stdout, " ") {
			outputs += r.Stdout
		}
		output := strings.NewReplacer(p.shown...).Replace(asOnScreen(r.Stdout))
		p.t.Logf("$ %s (%s)\n%s", e.Command, time.Since(start).Round(time.Second), output)
		if r.Exit != 0 {
			e.Check(p.t, r.Exit, output)
		}
		p.t.Run(e.At, func(t *testing.T) { e.Check(t, r.Exit, inPageOrder(output)) }) // one run reports all outdated output
	}
	return outputs
}

// resultLines matches the results of a deploy's services, which are printed in the order in which their waits end.
var resultLines = regexp.MustCompile(`(?m)(^\w+: (converged|complete|traffic: .*)\n)+`)

// inPageOrder sorts the results of a deploy by service.
func inPageOrder(output string) string {
	service := func(line string) string { return line[:strings.Index(line, ":")+1] }
	return resultLines.ReplaceAllStringFunc(output, func(results string) string {
		lines := slices.SortedStableFunc(strings.Lines(results), func(a, b string) int { return strings.Compare(service(a), service(b)) })
		return strings.Join(lines, "")
	})
}

// asOnScreen returns a terminal's output with the answer after the prompt. The test types it in advance.
func asOnScreen(output string) string {
	output = strings.ReplaceAll(strings.TrimPrefix(output, "y\r\n"), "\r\n", "\n")
	return strings.ReplaceAll(output, "[y/N] ", "[y/N] y\n")
}

// loseDatabaseServer cuts the power once the standby has all rows, and waits for the alert.
func (p *production) loseDatabaseServer() {
	p.t.Helper()
	p.sh("date +%s >../written; muster volume update --standby-interval 5s shop_db")
	p.await(`test "$(muster volume inspect --format '{{.Protection.StandbyCapturedAt.Unix}}' shop_db)" -gt "$(cat ../written)"`)
	p.sh("muster volume update --standby-interval default shop_db")

	name := p.Nodes[0].Name
	p.visit(p.Nodes[1])
	p.sh(": >../alerts")
	p.Nodes[0].Kill()
	p.await(`grep '"status":"started","code":"node-unreachable"[^}]*"name":"` + name + `"' ../alerts`)
	p.await(`muster stack ps --filter desired-state=running --format '{{.Node}} {{.CurrentState}}' web | grep -v ` + name + ` | grep -c Running | grep -x 2`)
}
