package rollouts

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/muster/muster/integration/internal/localregistry"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes/database"
)

const followingStack = `
services:
  db:
    image: ${REGISTRY}/db:17
    volumes: [data:/var/lib/postgresql/data]
    healthcheck: {test: [CMD, sql, -c, select 1], interval: 1s, retries: 30}
    deploy: {placement: {constraints: [node.labels.data==true]}}
    x-muster: {image_updates: {mode: apply, schedule: "@every 5s"}}
  web:
    image: ${REGISTRY}/app:1
    environment: {RELEASE: "${RELEASE}"}
    stop_grace_period: 1s
volumes:
  data:
`

// databaseStory is a stack whose database follows the tag db:17, while its web server is deployed.
type databaseStory struct {
	updateStory

	release, rows int
}

// pushDatabase moves the tag to an image that runs a script before the server.
func (s *databaseStory) pushDatabase(script string) {
	s.T.Helper()
	base := localregistry.Packed(s.T, database.Postgres().Image)
	config := story.Try(base.ConfigFile()).Must(s.T).Config
	config.Cmd = []string{"/bin/sh", "-ec", script + "; exec start"}
	tag := story.Try(name.NewTag(s.backend+"/db:17", name.Insecure)).Must(s.T)
	err := remote.Write(tag, story.Try(mutate.Config(base, config)).Must(s.T), remote.WithContext(s.T.Context()),
		remote.WithTransport(s.rack.Clients[0].HTTP(true).Transport), remote.WithAuth(&authn.Basic{Username: localregistry.User, Password: localregistry.Password}))
	if err != nil {
		s.T.Fatal(err)
	}
}

func (s *databaseStory) deploy() {
	s.T.Helper()
	s.release++
	s.Must(fmt.Sprintf(`RELEASE=%d muster stack deploy -q --with-registry-auth shop`, s.release))
}

func (s *databaseStory) awaitRows(want int) {
	s.T.Helper()
	s.await(fmt.Sprintf(`muster exec shop_db sql -c 'select count(*) from orders' | grep -x %d`, want))
}

// work checks the rows, adds some, and deploys the web server, which must not affect the database.
func (s *databaseStory) work() {
	s.T.Helper()
	s.awaitRows(s.rows)
	s.Must(`muster exec shop_db sql -c 'insert into orders select generate_series(1, 100)' && muster service ps -q shop_db >tasks`)
	s.rows += 100
	s.deploy()
	s.Must(`muster service ps -q shop_db | diff tasks -`)
}

// awaitRevision waits until the newest revision is an image update, and the database's rollout has a state.
func (s *databaseStory) awaitRevision(state string) {
	s.T.Helper()
	s.await(`muster stack history --format '{{.Cause}}' shop | head -1 | grep "image update"`)
	s.await(fmt.Sprintf(`muster service inspect shop_db | grep -E %q`, state))
}

// restore runs the one restore command that another command prints.
func (s *databaseStory) restore(advisor string) {
	s.T.Helper()
	s.await(advisor + ` 2>&1 | grep -o 'muster backup restore [^"]*[0-9]' | sort -u >advice && test $(wc -l <advice) = 1`)
	s.Must(`$(cat advice) --yes`)
}

// TestDatabaseSurvivesItsImages gives Postgres a good image, a broken one, and two that damage its data.
func TestDatabaseSurvivesItsImages(t *testing.T) {
	t.Parallel()
	s := &databaseStory{updateStory: startUpdateStory(t, 3)}
	if err := os.WriteFile(filepath.Join(s.Dir, "compose.yaml"), []byte(followingStack), 0o600); err != nil {
		t.Fatal(err)
	}
	s.Must(`echo valid | muster login -u "$USER" --password-stdin $REGISTRY && muster node update --label-add data=true ` + s.rack.Nodes[2].Name)
	s.push("first")
	s.pushDatabase(": first")
	s.deploy()
	s.Must(`muster exec shop_db sql -c 'create table orders (id int)'`)
	s.work()

	t.Log("a good image is a revision, which the rollback of a later deploy keeps")
	s.pushDatabase(": second")
	s.awaitRevision("update completed")
	s.work()
	s.Must(`muster stack rollback -q shop && muster service ps -q shop_db | diff tasks -`)

	t.Log("a broken image is rolled back")
	s.pushDatabase("false")
	s.awaitRevision("rollback completed")
	s.work()

	t.Log("an image damages the data, so that the old version cannot start either")
	s.pushDatabase(`rm -f "$PGDATA/global/pg_control"; false`)
	s.awaitRevision("rollback paused")
	s.restore(`muster service why shop_db`)
	s.work()

	t.Log("an image deletes rows, and passes its health check")
	s.pushDatabase(`echo 'delete from orders' | /usr/lib/postgresql/*/bin/postgres --single postgres`)
	s.awaitRevision("update completed")
	s.awaitRows(0)
	s.deploy()
	s.restore(`muster service rollback -q shop_db`)
	s.work()
	s.awaitRows(s.rows)
}
