package data

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
)

const (
	dataBind    = "--mount type=bind,source=/srv/db,target=/d"
	uploadsFile = "services: {web: {image: nginx, environment: [V=1], volumes: ['uploads:/d'], deploy: {replicas: 2}}}\nvolumes: {uploads: {}}"
)

// onW2 runs f while only w2 takes tasks. Afterward, w1 is empty and wins every tie.
func (o volumeOperator) onW2(f func()) {
	o.T().Helper()
	o.do("node update --availability pause w1")
	f()
	o.do("node update --availability active w1", "service create -q --name filler --replicas 2 --constraint node.hostname==w2 nginx")
}

func (o volumeOperator) expectNodes(service, want string) {
	o.T().Helper()
	time.Sleep(time.Minute)
	var got []string
	for _, t := range o.Serving(service) {
		got = append(got, o.Node(t.GetNodeId()).Name)
	}
	if slices.Sort(got); strings.Join(got, " ") != want {
		o.T().Fatalf("%s runs on %v, want %s", service, got, want)
	}
}

// expectSplit checks the finding data-split. An empty pattern expects none.
func (o volumeOperator) expectSplit(want string) {
	o.T().Helper()
	time.Sleep(10 * time.Second)
	out := o.Leader().Muster(o.T().Context(), "findings", "--format", "json").Out
	if strings.Contains(out, "data-split") != (want != "") || !strings.Contains(out, want) {
		o.T().Fatalf("the findings are %s, want %q", out, want)
	}
}

// quietly runs commands that must succeed without a warning about split data.
func (o volumeOperator) quietly(input string, lines ...string) {
	o.T().Helper()
	for _, line := range lines {
		if r := o.Nodes["m1"].MusterWith(o.T().Context(), input, strings.Fields(line)...); r.Status != 0 || strings.Contains(r.Out+r.Err, "allow-split") {
			o.T().Fatalf("%s: %+v", line, r)
		}
	}
}

func TestLocalDataKeepsATaskWithItsBindMount(t *testing.T) {
	const create = "service create -q --name db " + dataBind + " redis"
	for name, lines := range map[string][]string{
		"update":          {"service update -q --env-add A=1 db"},
		"start-first":     {"service update -q --env-add A=1 --update-order start-first db", "service rebalance db"},
		"host port":       {"service update -q --publish-add mode=host,published=81,target=81 db", "service update -q --force db"},
		"no history":      {"swarm update --task-history-limit 0", "service scale db=0", "service scale db=1"},
		"created again":   {"service rm db", create},
		"restart of task": {"service restart db"},
	} {
		t.Run(name, func(t *testing.T) {
			withData(t, 1, func(o volumeOperator) {
				o.onW2(func() { o.quietly("", create) })
				for _, line := range lines {
					o.quietly("", line)
					if time.Sleep(time.Minute); len(cluster.Containers(o.Nodes["w1"])) > 0 {
						o.T().Fatalf("%s moved db to w1", line)
					}
				}
				o.expectNodes("db", "w2")
				o.expectSplit("")
			})
		})
	}
}

func TestLocalDataThatIsLeftBehindIsReported(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.onW2(func() { o.do("service create -q --name db " + dataBind + " redis") })
		o.RunWithInput("m1", "", "service explain db", 0, "the data of its bind mount /srv/db is on node w2")
		o.do("node update --availability pause w2")
		o.RunWithInput("m1", "", "service update --plan --env-add A=1 db", 0, "tasks on node w1 do not see the data that bind mount /srv/db has on node w2")
		o.do("node update --availability drain w2")
		o.expectNodes("db", "w1")
		o.do("node update --availability active w2", "swarm update --task-history-limit 0", "service update -q --force db")
		o.expectNodes("db", "w1")
		o.expectSplit("nodes w1, w2 each have their own data in bind mount /srv/db")
		o.do("service update -q --constraint-add node.hostname==w2 db")
		o.expectNodes("db", "w2")
		o.expectSplit("")
	})
}

func TestLocalDataExcludesMountsWithoutData(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		for name, options := range map[string]string{
			"socket":  "--replicas 2 --mount type=bind,source=/var/run/docker.sock,target=/s --mount type=bind,source=/etc/localtime,target=/t",
			"config":  "--replicas 2 " + dataBind + ",readonly",
			"global":  "--mode global --mount source=logs,target=/l " + dataBind,
			"allowed": "--replicas 2 --label muster.allow-split=/c --mount source=cache,target=/c",
			"slots":   "--replicas 2 --mount type=bind,source=/srv/{{.Task.Slot}},target=/d --mount source=s{{.Task.Slot}},target=/s",
			"nfs":     "--replicas 2 --mount source=nfs,target=/n,volume-opt=type=nfs,volume-opt=device=192.0.2.1:/x",
		} {
			o.quietly("", "service create -q --name "+name+" "+options+" nginx")
			o.expectNodes(name, "w1 w2")
		}
		o.expectSplit("")
	})
}

func TestLocalDataKeepsReplicasWithTheirVolume(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.onW2(func() { o.quietly(uploadsFile, "stack deploy -c - s") })
		o.write("w2", "s_uploads")
		o.do("service create -q --name reader --replicas 2 --constraint node.hostname==w2 --mount source=s_uploads,target=/d,readonly nginx")
		o.quietly("", "service update -q --force --constraint-rm node.hostname==w2 reader")
		o.expectNodes("reader", "w2 w2")
		next := strings.Replace(uploadsFile, "V=1", "V=2", 1)
		o.quietly(next, "stack deploy --plan -c - s", "stack deploy -c - s")
		o.expectNodes("s_web", "w2 w2")
		o.expectSplit("")

		const warning = "tasks on node w1 do not see the data that volume s_uploads has on node w2.*x-muster.scope: single"
		next = strings.Replace(next, "replicas: 2", "replicas: 3", 1)
		single := strings.Replace(next, "uploads: {}", "uploads: {x-muster: {scope: single}}", 1)
		o.RunWithInput("m1", next, "stack deploy --plan -c - s", 0, warning)
		o.quietly(single, "stack deploy --plan -c - s")
		o.RunWithInput("m1", "", "service scale s_web=3", 0, warning)
		o.expectNodes("s_web", "w1 w2 w2")
		o.expectSplit("nodes w1, w2 each have their own data in volume s_uploads")
		o.RunWithInput("m1", "", "volume ls", 0, `s_uploads +w., w. \(separate copies\)`)

		o.RunWithInput("m1", single, "stack deploy -c - s", 1, "volume choose --node NODE s_uploads")
		o.do("volume choose --node w2 s_uploads")
		o.expectSplit("tasks on node w1 do not see")
		o.RunWithInput("m1", single, "stack deploy -c - s", 0, "")
		o.expectNodes("s_web", "w2 w2 w2")
		o.expectSplit("")
	})
}

func TestLocalDataFindingEndsWithItsRemedies(t *testing.T) {
	for remedy, nodes := range map[string]string{
		"service update -q --label-add muster.allow-split=true web":        "w1 w2",
		"volume choose --node w1 cache;volume update --scope single cache": "w1 w1",
	} {
		t.Run(nodes, func(t *testing.T) {
			withData(t, 1, func(o volumeOperator) {
				o.RunWithInput("m1", "", "service create -q --name web --replicas 2 --mount source=cache,target=/c nginx", 0, "nodes w1, w2 each have their own data")
				o.expectSplit("volume cache")
				o.RunWithInput("m1", "", "volume update --scope single cache", 1, "volume choose")
				o.do(strings.Split(remedy, ";")...)
				o.expectNodes("web", nodes)
				o.expectSplit("")
			})
		})
	}
}

func TestLocalDataWarnsOfARebalance(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.onW2(func() { o.quietly(uploadsFile, "stack deploy -c - s") })
		o.RunWithInput("m1", "", "service rebalance --plan s_web", 0, "tasks on node w1 do not see the data")
	})
}

func TestAdoptedVolumeHasTheStacksSafeguards(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.onW2(func() {
			o.do("service create -q --name old --mount source=s_uploads,target=/d,volume-label=com.docker.compose.project=s nginx", "service rm old")
		})
		o.write("w2", "s_uploads")
		file := strings.Replace(uploadsFile, "uploads: {}", "uploads: {labels: {muster.standby: w1}, x-muster: {scope: single, group: a}}", 1)
		o.RunWithInput("m1", file, "stack deploy -c - s", 0, "these settings are ignored: policy.group")
		o.RunWithInput("m1", "", "volume inspect --pretty s_uploads", 0, `Scope:\s+single`)

		o.do("volume update --standby m1 s_uploads")
		time.Sleep(2 * time.Minute)
		o.RunWithInput("m1", file, "stack deploy -c - s", 1, "changed manually: volume s_uploads")
		o.RunWithInput("m1", file, "stack deploy --plan --on-drift overwrite -c - s", 0, "deletes its standby on node m1")
		o.RunWithInput("m1", file, "stack deploy --on-drift keep -c - s", 0, "")
		o.RunWithInput("m1", "", "volume ls --protection", 0, "m1, .* ago")

		o.RunWithInput("m1", "", "stack rm --volumes s", 0, "volume s_uploads stays, because it does not belong to the stack")
	})
}

func TestDeployWarnsThatBackupsStop(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.WorkDir = o.T().TempDir()
		o.do("swarm backup keygen key", "swarm backup schedule set -R key.pub "+o.WorkDir+"/bucket")
		file := strings.Replace(uploadsFile, "replicas: 2", "replicas: 1", 1)
		o.quietly(strings.Replace(file, "uploads: {}", "uploads: {labels: {muster.backup: daily}}", 1), "stack deploy -c - s")
		o.RunWithInput("m1", file, "stack deploy --plan -c - s", 0, "volume s_uploads: this change stops its backups")
	})
}
