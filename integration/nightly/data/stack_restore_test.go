package data

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/credentials"

	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/integration/internal/minio"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/database"
	"github.com/muster/muster/integration/nodes/fleet"
)

const twoDatabases = `
services:
  postgres:
    image: postgres:ledger
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/password}
    secrets: [password]
    volumes: ["db:/var/lib/postgresql/data"]
  mariadb:
    image: mariadb:ledger
    depends_on: {postgres: {condition: service_healthy}}
    volumes: ["stock:/var/lib/mysql"]
volumes: {db: {}, stock: {}}
secrets: {password: {file: password.txt}}
`

// stackReader follows the guide to restoring stacks.
type stackReader struct {
	story.Workflow

	endpoint string
	blocks   []manual.Block
}

// sh confirms every prompt of a command.
func (r *stackReader) sh(line string) nodes.Result {
	r.T.Helper()
	start := time.Now()
	result := r.Run(fmt.Sprintf("exec 2>&1; export AWS_ENDPOINT_URL=%s AWS_ACCESS_KEY_ID=%s AWS_SECRET_ACCESS_KEY='%s'\nyes | %s", r.endpoint, minio.User, minio.Password, line))
	r.T.Logf("$ %s (%s)\n%s", line, time.Since(start).Round(time.Second), result.Stdout)
	return result
}

func (r *stackReader) must(lines ...string) (output string) {
	r.T.Helper()
	for _, line := range lines {
		result := r.sh(line)
		if output = result.Stdout; result.Exit != 0 {
			r.T.Fatalf("%s: exit status %d", line, result.Exit)
		}
	}
	return output
}

// follow runs the page's next block, and returns the commands that undo its restore.
func (r *stackReader) follow() (undo []string) {
	r.T.Helper()
	for _, e := range r.blocks[0].Commands {
		result := r.sh(e.Command)
		e.Check(r.T, result.Exit, result.Stdout)
		if strings.Contains(e.Command, "backup restore") {
			undo = undoIn(r.T, result.Stdout)
		}
	}
	r.blocks = r.blocks[1:]
	return undo
}

func undoIn(t *testing.T, output string) (commands []string) {
	t.Helper()
	for _, m := range regexp.MustCompile(`(?m)^  (muster .*)`).FindAllStringSubmatch(output, -1) {
		commands = append(commands, m[1])
	}
	if len(commands) == 0 {
		t.Fatal("the restore has printed no undo")
	}
	return commands
}

func (r *stackReader) write(name, content string) {
	r.T.Helper()
	if err := os.WriteFile(filepath.Join(r.Dir, name), []byte(content), 0o600); err != nil {
		r.T.Fatal(err)
	}
}

func (r *stackReader) await(script string) {
	r.T.Helper()
	nodes.Eventually(r.T, script, 5*time.Minute, func() error {
		if result := r.Run(script + " || { sleep 1; false; }"); result.Exit != 0 {
			return fmt.Errorf("%+v", result)
		}
		return nil
	})
}

// clients returns the commands that query a stack's databases. Postgres is reached over the network, with its secret.
func clients(stack string) []string {
	return []string{
		"muster exec -i " + stack + `_postgres sh -c 'PGPASSWORD=$(cat /run/secrets/password) sql -h postgres'`,
		"muster exec -i " + stack + "_mariadb sql",
	}
}

// insert commits a row to both databases.
func (r *stackReader) insert(stack string, id int) {
	r.T.Helper()
	for _, client := range clients(stack) {
		r.await("echo 'select 1;' | " + client)
		r.Must(fmt.Sprintf("echo 'create table if not exists orders (id int primary key); insert into orders values (%d);' | %s", id, client))
	}
}

func (r *stackReader) expectRows(stack, want string) {
	r.T.Helper()
	for _, client := range clients(stack) {
		r.await("echo 'select 1;' | " + client)
		if got := r.Run("echo 'select id from orders order by id;' | " + client); strings.Join(strings.Fields(got.Stdout), " ") != want {
			r.T.Fatalf("%s: %+v, want the rows %s", client, got, want)
		}
	}
}

func (r *stackReader) awaitNoVolumes(stack string) {
	r.T.Helper()
	r.await("muster volume ls -q >volumes && ! grep ^" + stack + "_ volumes && muster stack ls >stacks && ! grep ^" + stack + " stacks")
}

// TestStackRestores runs each block of the guide with Postgres, MariaDB and MinIO, and then the undo that it prints.
func TestStackRestores(t *testing.T) {
	t.Parallel()
	program := needs.Cached(t, "minio/bin/minio")
	r := &stackReader{Workflow: story.Workflow{T: t, Dir: t.TempDir(), Bin: needs.Runtime(t, "restic")}, blocks: story.BlocksOf(t, "guides/restore-a-stack.md", t.Name())}
	rack := nodes.Build(t, nodes.Config{Nodes: 1, Spare: 1})
	r.endpoint = minio.Start(t, program, rack)
	c := fleet.Make(rack, t, 1)
	r.Node = c.Nodes[0]
	loadImages := func() {
		c.Load(database.Postgres().Image, r.Node)
		c.Load(database.MariaDB().Image, r.Node)
	}
	loadImages()
	const deploy = "muster stack deploy -c compose.yaml shop"
	r.write("compose.yaml", twoDatabases)
	r.write("password.txt", "first")
	r.must(deploy)
	r.insert("shop", 1)
	r.must("muster backup setup s3://acme/prod", "cp $(find home -name '*.key' -path '*backup-keys*') backup.key", "muster stack rm --volumes shop", "rm password.txt")
	r.awaitNoVolumes("shop")

	t.Log("a removed stack")
	undo := r.follow()
	r.expectRows("shop", "1")
	r.must(undo...)
	r.awaitNoVolumes("shop")

	t.Log("a stack that was deployed again, with another password")
	r.write("password.txt", "generated")
	r.must(deploy)
	r.insert("shop", 2)
	r.must("muster backup setup")
	r.insert("shop", 3)
	undo = r.follow()
	r.expectRows("shop", "1")
	r.must(undo...)
	r.expectRows("shop", "2 3")

	t.Log("a copy, and its refresh")
	r.must("muster backup setup")
	undoCopy := r.follow()
	r.insert("staging", 4)
	undo = r.follow()
	r.expectRows("staging", "2 3")
	r.must(undo...)
	r.expectRows("staging", "2 3 4")
	r.must("muster stack rm staging")
	r.await(undoCopy[0])
	r.awaitNoVolumes("staging")

	t.Log("a rename")
	r.insert("shop", 5)
	undo = r.follow()
	r.expectRows("store", "2 3 5")
	r.must("muster stack rm store")
	r.await(undo[0])
	r.must(deploy)
	r.expectRows("shop", "2 3 5")
	r.must("muster backup setup")
	r.Node.Kill()

	t.Log("another cluster, with a read-only key")
	admin := minioClient{t, rack.Clients[0].HTTP(false), r.endpoint, credentials.Credentials{AccessKeyID: minio.User, SecretAccessKey: minio.Password}}
	for _, b := range story.BlocksOf(t, "guides/backups.md", t.Name()) {
		b.Write(t, r.Dir)
	}
	policy := story.Try(os.ReadFile(filepath.Join(r.Dir, "read-only-policy.json"))).Must(t)
	admin.limitedTo(string(policy), filepath.Join(r.Dir, "read-only.env")).expect(false, http.MethodPut, "/acme/prod/probe", "")
	objects := func() string { return string(admin.expect(true, http.MethodGet, "/acme?list-type=2&prefix=prod/", "")) }
	before := objects()
	r.Node = c.Spare[0]
	r.Node.Start()
	r.must("muster swarm init --advertise-addr "+r.Node.Addr.String(), "muster backup setup s3://acme/other")
	loadImages()
	r.write("password.txt", "other")
	r.must(deploy)
	r.insert("shop", 6)
	undo = r.follow()
	r.expectRows("shop", "2 3 5")
	r.must(undo...)
	r.expectRows("shop", "6")
	story.WantOutput(t, r.must("muster backup setup", "muster swarm backup schedule show"), "s3://acme/other")
	if after := objects(); after != before {
		t.Errorf("the other cluster's bucket has changed from %s to %s", before, after)
	}
	if len(r.blocks) > 0 {
		t.Errorf("the test does not run %s", r.blocks[0].Commands[0].At)
	}
}
