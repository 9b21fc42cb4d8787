package admit_test

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/manager/internal/admit"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/executor/executortest"
)

// The sets of writers.
const (
	forward   = "update stack engine "
	rollbacks = "rollback stack-rollback engine-rollback "
	// A rule about the spec itself applies to each write. It must not stop an image update, which has not caused it.
	everyWrite = forward + rollbacks + "scale restart stack-restart update-image !schedule "
	// The Engine API's spec lacks muster's own settings.
	everyNativeWrite = "update stack " + rollbacks + "scale restart stack-restart update-image !schedule "
)

const (
	inStack   = "--label=com.docker.stack.namespace=app"
	data      = "--mount=source=data,target=/d"
	pgData    = "--mount=source=data,target=/var/lib/postgresql/data"
	unnamed   = "--mount=target=/d"
	backedUp  = data + ",volume-label=muster.backup=daily"
	keepMonth = backedUp + ",volume-label=muster.backup.keep=30"
	keepTwo   = backedUp + ",volume-label=muster.backup.keep=2"
	failsOver = data + ",volume-label=muster.standby=auto,volume-label=muster.standby.failover-after=30s"
	route     = "--route=shop.test,port=80,tls=off"
	login     = route + ",forward-auth=http://login"
)

var rows = []struct {
	code admit.Code
	// specs are the flags of the service's successive specs. The last one gets the objection.
	specs []string
	// first are commands that run before the first write, and then before the last one.
	first, then []string
	// writes makes the tasks write to their first volume before the last write.
	writes bool
	// writers must show want. A writer with the prefix "!" must succeed without it.
	writers, want string
}{
	{
		code: "kubernetes-owned", specs: []string{"", "--label=muster.kube.owner=deployments/web"},
		writers: forward, want: rejected + ".*muster.kube.owner",
	},
	{
		code: "claimed-name", specs: []string{"", "--mount=source=team_data,target=/d"},
		first: []string{
			"user create --role deployer,stack=team ci",
			"service create -d --name team_db --replicas 0 --label com.docker.stack.namespace=team " +
				"--mount source=team_data,target=/d,volume-label=com.docker.stack.namespace=team redis",
		},
		writers: forward + "manifest", want: rejected + ".*would be exposed to service team_db",
	},
	{
		code: "route", specs: []string{"", login},
		writers: "update stack manifest", want: rejected + ".*there is no service login",
	},
	{
		code: "route", specs: []string{"", login},
		first: []string{"service create -d --name login nginx"}, then: []string{"service rm login"},
		writers: rollbacks, want: rejected + ".*there is no service login",
	},
	{
		code: "protection", specs: []string{data, data + " --cap-add=NET_ADMIN"},
		then:    []string{"volume update --standby auto --failover-after 30s data"},
		writers: forward + rollbacks + "manifest", want: rejected + ".*cannot be fenced",
	},
	{
		code: "image-update-volume", specs: []string{data + " --image=moving:1"},
		writers: "update-image schedule", want: rejected + ".*declares the volume /moved, .* --image moving:1 --keep-image-volumes app_web",
	},
	{
		code: "image-update-volume", specs: []string{"--mount=source=data,target=/moved --image=moving:1"},
		writers: "!update-image !schedule", want: "/moved",
	},
	{
		code: "rollback-job", specs: []string{inStack, inStack},
		then:    []string{"service create -d --name app_migrate --mode replicated-job " + inStack + " once"},
		writers: "rollback engine-rollback !update", want: "job app_migrate has completed since the target revision",
	},
	{
		code: "rollback-data", specs: []string{data}, writers: "image-rollback !update-image", want: "a rollback restores no data",
	},
	{
		code: "rollback-file", specs: []string{"", "--secret=key"}, writers: "removed-secret-rollback", want: "secret key was removed",
	},
	{
		code: "rollback-group", specs: []string{"--image=moving:1", ""}, writers: "twin-rollback !stack-rollback", want: "so they are rolled back too: app_web2",
	},
	{
		code: "shorter-history", specs: []string{keepMonth, keepTwo},
		writers: forward + rollbacks + "manifest !scale !schedule", want: "volume data: the history of backups shrinks",
	},
	{
		code: "lost-protection", specs: []string{backedUp, data},
		writers: forward + rollbacks + "manifest", want: "volume data: this change stops its backups",
	},
	{
		code: "lost-protection", specs: []string{backedUp},
		writers: "remove prune !scale !restart !schedule", want: "volume data: this change stops its backups",
	},
	{
		code: "anonymous-data", specs: []string{"--image=mongo:8"}, writes: true,
		writers: "schedule", want: rejected + `.*image-update-blocked.*anonymous volume at "/data/db".*--mount-add.*tmpfs`,
	},
	{
		code: "anonymous-data", specs: []string{unnamed, unnamed + " --env=A=1"}, writes: true,
		writers: forward + rollbacks + "restart stack-restart update-image !scale",
		want:    `stays for 24 hours, if the disk has room, as volume app_web.1.*muster service update --mount-add source=app_web.1.\w+,target=/d app_web`,
	},
	{
		code: "anonymous-data", specs: []string{unnamed, unnamed + " --env=A=1"}, writes: true,
		writers: "manifest", want: "stays for 24 hours, if the disk has room, as volume app_web.1",
	},
	{
		code: "anonymous-data", specs: []string{unnamed + " --replicas=2"}, writes: true,
		writers: "scale", want: `--mount-add 'source=app_web.{{.Task.Slot}}.* --replicas 2 app_web`,
	},
	{
		code: "anonymous-data", specs: []string{"--mount=target=/it's;here"}, writes: true,
		writers: "restart", want: `--mount-add 'source=[\w.]+,target=/it'\\''s;here' app_web`,
	},
	{
		code: "anonymous-data", specs: []string{unnamed, unnamed + " --env=A=1"},
		writers: "!update !stack !rollback !restart !schedule", want: "anonymous",
	},
	{
		code: "removed-anonymous-data", specs: []string{unnamed}, writes: true,
		writers: "remove prune", want: "stays for 24 hours, if the disk has room, as volume app_web.1",
	},
	{
		code: "image-volume", specs: []string{"--image=mongo:8 --mode=replicated-job"},
		writers: "!update !stack", want: "/data/db",
	},
	{
		code: "image-volume", specs: []string{"", "--image=mongo:8"},
		writers: "update stack " + rollbacks + "!scale", want: "the image's volume /data/db is lost",
	},
	{
		code: "anonymous-mount", specs: []string{"", "--mount=target=/scratch"},
		writers: "stack stack-rollback !stack-restart", want: "service app_web: data written to the anonymous volume /scratch",
	},
	{
		code: "second-writer", specs: []string{data, data + " --update-order=start-first"},
		writers: everyWrite, want: "with start-first updates, the old and the new task write to",
	},
	{
		code: "lost-login", specs: []string{login, route}, first: []string{"service create -d --name login nginx"},
		writers: "stack stack-rollback !update", want: "route shop.test no longer requires a login",
	},
	{
		code: "moved-mount", specs: []string{data, "--mount=source=other,target=/d"},
		writers: forward + rollbacks + "manifest !scale !schedule", want: "the mount at /d moves from volume data to volume other",
	},
	{
		code: "moved-mount", specs: []string{"--mount=type=bind,source=/srv/a,target=/d", "--mount=type=bind,source=/srv/b,target=/d"},
		writers: "update stack", want: "moves from the host path /srv/a to the host path /srv/b",
	},
	{
		code: "moved-mount", specs: []string{data + " --constraint=node.hostname==typo", "--mount=source=other,target=/d"},
		writers: "!update !stack", want: "moves from",
	},
	{
		code: "moved-mount", specs: []string{"--mount=type=bind,source=/etc/localtime,target=/d", data},
		writers: "!update", want: "moves from",
	},
	{
		code: "database-password", specs: []string{pgData + " --env=POSTGRES_PASSWORD=a", pgData + " --env=POSTGRES_PASSWORD=b"},
		writers: forward + rollbacks + "manifest !scale !schedule", want: "the password in POSTGRES_PASSWORD changes, but volume data has data",
	},
	{
		code: "database-password", specs: []string{data + " --image=mariadb:11 --env=MYSQL_PASSWORD=a", data + " --image=mariadb:11 --env=MARIADB_PASSWORD=b"},
		writers: "update stack", want: "the password in MARIADB_PASSWORD changes",
	},
	{
		code: "database-password", specs: []string{data + " --env=POSTGRES_PASSWORD=a", data + " --env=POSTGRES_PASSWORD=b"},
		writers: "!update !stack", want: "password", // a client of the database, with its own volume
	},
	{
		code: "database-password", specs: []string{"--image=postgres --env=POSTGRES_PASSWORD=a", "--image=postgres --env=POSTGRES_PASSWORD=b"},
		writers: "!update !stack", want: "password",
	},
	{
		code:    "database-password",
		specs:   []string{pgData + " --env=POSTGRES_PASSWORD=a", "--mount=source=new,target=/var/lib/postgresql/data --env=POSTGRES_PASSWORD=b"},
		writers: "!update !stack", want: "password",
	},
	{
		code: "last-route", specs: []string{route, ""},
		writers: "update stack " + rollbacks + "!engine", want: "host shop.test loses its last route",
	},
	{
		code: "last-route", specs: []string{route},
		writers: "prune !remove !scale !schedule", want: "host shop.test loses its last route",
	},
	{
		code: "last-route", specs: []string{route, ""}, first: []string{"service create -d --name api --route shop.test/api,port=80,tls=off nginx"},
		writers: "!update !stack", want: "loses its last route",
	},
	{
		code: "ineffective-protection", specs: []string{"", "--container-label=muster.backup=daily"},
		writers: forward + rollbacks + "manifest !scale", want: "have no effect on a container",
	},
	{
		code: "fallback-risk", specs: []string{keepTwo, keepMonth + " --image=broken", keepMonth + " --update-failure-action=rollback"},
		writers: forward + "manifest", want: "if the update of service app_web fails, it rolls back to .*: volume data: the history",
	},
	{
		code: "fallback-risk", specs: []string{keepTwo, keepMonth + " --env=A=1 --update-failure-action=rollback"},
		writers: "!update !stack", want: "rolls back to",
	},
	{
		code: "fallback-fence", specs: []string{data + " --cap-add=NET_ADMIN", failsOver},
		writers: forward + "manifest", want: "volume data fails over automatically only after the update of service app_web has completed",
	},
	{
		code: "host-port", specs: []string{"", "--publish=mode=host,published=8080,target=80 --update-order=start-first"},
		writers: everyWrite + "manifest", want: "two tasks on a node cannot share",
	},
	{
		code: "route-bypass", specs: []string{"", route + ",allow=10.0.0.0/8 --publish=8080:80"},
		writers: everyNativeWrite, want: "which bypasses the",
	},
	{
		code: "short-monitor", specs: []string{"", "--health-cmd=true --update-monitor=1s"},
		writers: everyWrite + "!manifest", want: "the update monitor period of 1s is shorter",
	},
	{
		code: "shared-host-path", specs: []string{"", "--mount=type=bind,source=/srv/media,target=/m"},
		writers: "stack-with-twin manifest-with-twin", want: "service app_web writes to the host path /srv/media, which is also mounted by app_web2",
	},
	{
		code: "empty-copy", specs: []string{"", data + ",readonly --replicas=2"},
		first:   []string{"service create -q --name db " + data + " redis"},
		writers: forward + rollbacks + "manifest !restart", want: "read-only replicas see an empty volume data",
	},
	{
		code: "dependency", specs: []string{"", "--depends-on=db"}, first: []string{"service create -d --name db --replicas 0 redis"},
		writers: everyNativeWrite, want: "depends on db, which has 0 replicas",
	},
	{
		code: "ambiguous-alias", specs: []string{"", "--network=name=back,alias=db"},
		first: []string{
			"network create --driver overlay back",
			"service create -d --name team_db --label com.docker.stack.namespace=team --network name=back,alias=db redis",
		},
		writers: forward + rollbacks, want: "alias db is ambiguous in network back",
	},
	{
		code: "ineffective-protection", specs: []string{"", "--label=muster.backup=daily"},
		writers: forward + rollbacks, want: "have no effect on a service",
	},
	{
		code: "route-option", specs: []string{"", route + ",request-header=X-Host:$host"},
		writers: everyNativeWrite, want: `sends \$host literally`,
	},
	{
		code: "affinity", specs: []string{"", "--affinity=service!=db,required"},
		writers: everyNativeWrite, want: "has a required affinity that names db",
	},
	{
		code: "constraint", specs: []string{"", "--constraint=node.hostname!=db*"},
		writers: everyWrite + "manifest", want: "excludes no node",
	},
	{
		code: admit.GuardsOff, specs: []string{"", route + " --update-traffic-check=false --env=A=1"},
		writers: "update stack manifest restart stack-restart update-image !rollback !scale !schedule", want: "service app_web is updated without",
	},
	{
		code: "paused", specs: []string{"", "--env=A=1"}, then: []string{"service pause -d --to-zero " + web},
		writers: "stack stack-rollback", want: "service app_web is paused",
	},
	{
		code: "stranded-dependent", specs: []string{""}, then: []string{"service create -d --name front --depends-on " + web + " nginx"},
		writers: "remove prune", want: "service front depends on app_web",
	},
	{
		code: "exposed-alias", specs: []string{"--label=com.docker.stack.namespace=app --network=name=back,alias=db"},
		first: []string{
			"network create --driver overlay back",
			"service create -d --name team_db --label com.docker.stack.namespace=team --network name=back,alias=db redis",
		},
		then:    []string{"service create -d --name app_front --label com.docker.stack.namespace=app --network back nginx"},
		writers: "remove", want: "service app_front now resolves db to a service outside of stack app",
	},
}

func withScene(t *testing.T, f func(scene)) {
	t.Helper()
	withSceneOn(t, cluster.Config{Managers: 1, Workers: 1, Mixed: true}, f)
}

func withSceneOn(t *testing.T, config cluster.Config, f func(scene)) {
	t.Helper()
	cluster.Run(t, config, func(ctx context.Context, c *cluster.Cluster) {
		c.Script("broken", executortest.Behaviour{ExitAfter: time.Second, Exit: executor.Exit{Code: 1}})
		c.Script("once", executortest.Behaviour{ExitAfter: time.Second})
		c.Registry.DeclareVolumes(c.Registry.Push("moving:1", "second"), "/moved")
		for _, name := range []string{image, "moving:1", "mongo:8"} {
			c.Registry.Push(name, "first")
		}
		f(scene{c, ctx})
	})
}

// scheduleBackups gives the backups of volumes a destination.
func (s scene) scheduleBackups() {
	s.WorkDir = s.T().TempDir()
	s.do("swarm backup keygen key", "swarm backup schedule set -R key.pub --schedule @yearly "+filepath.Join(s.WorkDir, "bucket"))
}

func (s scene) writeAnonymous() {
	s.T().Helper()
	for _, t := range s.Serving(web) {
		dir := cluster.VolumeDir(s.Node(t.GetNodeId()), ".tasks/"+t.GetId()+"/0/volume")
		if err := os.WriteFile(filepath.Join(dir, "row"), nil, 0o600); err != nil {
			s.T().Fatal(err)
		}
	}
	time.Sleep(15 * time.Second)
}

func (s scene) do(lines ...string) {
	s.T().Helper()
	for _, line := range lines {
		s.settle(s.run(line))
	}
}

func TestEachRuleHasARow(t *testing.T) {
	missing := admit.Codes()
	for _, row := range rows {
		missing = slices.DeleteFunc(missing, func(c admit.Code) bool { return c == row.code })
	}
	if len(missing) > 0 {
		t.Errorf("these rules have no row: %q", missing)
	}
}

// TestBulkEachRuleThroughEachWriter starts a cluster for each writer of each row.
func TestBulkEachRuleThroughEachWriter(t *testing.T) {
	needs.Bulk(t)
	for _, row := range rows {
		for name := range strings.FieldsSeq(row.writers) {
			name, silent := strings.CutPrefix(name, "!")
			t.Run(string(row.code)+"/"+name, func(t *testing.T) {
				withScene(t, func(s scene) {
					if strings.Contains(row.specs[0], backedUp) {
						s.scheduleBackups()
					}
					s.do(row.first...)
					got := writers[name](s, row.specs, func() {
						s.do(row.then...)
						if row.writes {
							s.writeAnonymous()
						}
					})
					wantsRejection := !silent && strings.HasPrefix(row.want, rejected)
					objects := regexp.MustCompile("(?s)" + row.want).MatchString(got)
					if objects == silent || strings.HasPrefix(got, rejected) != wantsRejection {
						t.Errorf("got %q; want a match of %q: %t", got, row.want, !silent)
					}
				})
			})
		}
	}
}

func TestRepeatedUpdateWarnsAgain(t *testing.T) {
	withScene(t, func(s scene) {
		s.scheduleBackups()
		s.settle(s.put(keepMonth))
		s.settle(s.put(keepTwo + " --image=broken --update-failure-action=rollback"))
		if got := s.run("service resume -d --ignore-guards " + web); !strings.Contains(got, "the history of backups shrinks") {
			t.Errorf("got %q, want a warning about the history", got)
		}
	})
}

// A blocked update takes no snapshot, and the command in its message lets later updates pass.
func TestBlockedImageUpdateNamesAWayOut(t *testing.T) {
	withScene(t, func(s scene) {
		s.settle(s.put(data + " --image=moving:1" + scheduled))
		s.awaitImageUpdate()
		remedy := regexp.MustCompile(`"muster (service update [^"]+)"`).FindStringSubmatch(s.updateImage())
		if snapshots := s.run("volume snapshot ls -q data"); remedy == nil || snapshots != "" {
			t.Fatalf("the remedy is %q, and the snapshots are %q", remedy, snapshots)
		}
		s.do(remedy[1])
		third := s.Registry.Push("moving:1", "third")
		s.Registry.DeclareVolumes(third, "/moved")
		time.Sleep(3 * time.Minute)
		if got := s.Service(web).GetImages()[0].GetPinned(); got != third || strings.Contains(s.run("findings"), "blocked") {
			t.Errorf("the service runs %s, with the findings %s", got, s.run("findings"))
		}
	})
}
