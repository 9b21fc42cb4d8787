package data

import (
	"fmt"
	"strings"
	"testing"
)

const (
	deployBinds = "stack deploy --bind host -c - s"
	pinnedToW1  = "deploy: {placement: {constraints: [node.hostname==w1]}}"
	pinnedToW2  = "deploy: {placement: {constraints: [node.hostname==w2]}}"
	mediaMount  = "volumes: ['./media:/media']"
)

// servicesFile returns a Compose file with the services a, b and so on, which have the given keys.
func servicesFile(keys ...string) string {
	var file strings.Builder
	file.WriteString("volumes: {static: {}}\nservices:\n")
	for i, own := range keys {
		fmt.Fprintf(&file, "  %c: {image: nginx, %s}\n", 'a'+i, own)
	}
	return file.String()
}

func TestSharedDirectoryKeepsServicesTogether(t *testing.T) {
	const last = mediaMount + ", " + pinnedToW2
	for name, services := range map[string][]string{
		"writers":    {mediaMount, mediaMount, last},
		"reader":     {"volumes: ['./media:/m:ro']", "volumes: ['./media:/m:ro']", last},
		"nested":     {"volumes: ['./media/a:/m']", "volumes: ['./media/b:/m']", "volumes: ['./media:/m:ro'], " + pinnedToW2},
		"dependency": {mediaMount, mediaMount + ", depends_on: [a]", last + ", depends_on: [b]"},
		"volume":     {"volumes: ['static:/s:ro']", "volumes: ['static:/s', './media:/m']", last},
	} {
		t.Run(name, func(t *testing.T) {
			withData(t, 1, func(o volumeOperator) {
				o.onW2(func() {})
				o.quietly(servicesFile(services...), "stack deploy --plan --bind host -c - s", deployBinds)
				for _, service := range []string{"s_a", "s_b", "s_c"} {
					o.expectNodes(service, "w2")
				}
				o.expectSplit("")
			})
		})
	}
}

func TestSharedDirectoryAttractsLaterTasks(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		const readers = "volumes: ['./media:/m:ro'], deploy: {replicas: 2}"
		o.onW2(func() { o.quietly(servicesFile(mediaMount), deployBinds) })
		o.quietly(servicesFile(mediaMount, readers), deployBinds, "service update -q --force s_b", "service rebalance s_b")
		o.expectNodes("s_b", "w2 w2")
		o.RunWithInput("m1", "", "service explain s_b", 0, "shares a directory belong on node w2")
		o.quietly("", "service scale s_a=0 s_b=0", "service scale s_b=1")
		o.expectNodes("s_b", "w2")
		o.expectSplit("")

		o.do("service scale s_a=1")
		o.PowerOff(o.Nodes["w2"])
		o.expectNodes("s_a", "w1")
		o.expectNodes("s_b", "w1")
	})
}

func TestSharedDirectoryNeverKeepsATaskPending(t *testing.T) {
	for name, tc := range map[string]struct{ b, nodes string }{
		"constraint":   {mediaMount + ", " + pinnedToW2, "w2"},
		"max per node": {"volumes: ['./media:/m:ro'], deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}", "w1 w2"},
		"host port":    {"volumes: ['./media:/m:ro'], depends_on: [a], ports: [{mode: host, target: 80, published: 80}]", "w2"},
	} {
		t.Run(name, func(t *testing.T) {
			withData(t, 1, func(o volumeOperator) {
				const problem = "service s_b: tasks on node w2 do not see the data that service s_a writes to bind mount "
				file := servicesFile(mediaMount+", ports: [{mode: host, target: 80, published: 80}], "+pinnedToW1, tc.b)
				o.RunWithInput("m1", file, "stack deploy --plan --bind host -c - s", 0, problem+".*media on node w1: give")
				o.RunWithInput("m1", file, deployBinds, 0, problem)
				o.expectNodes("s_b", tc.nodes)
				o.expectSplit(problem)
				o.do("service update -q --label-add muster.allow-split=true s_b")
				o.expectSplit("")
			})
		})
	}
}

func TestSharedDirectoryMovesNoRunningTask(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		const mount = "volumes: ['/srv/media:/m']"
		o.RunWithInput("m1", servicesFile(mount, mount), deployBinds, 0, "writes to the host path /srv/media")
		before := o.Serving("s_a")[0].GetId() + o.Serving("s_b")[0].GetId()
		const labeled = mount + ", deploy: {labels: [muster.project-binds=/m]}"
		o.RunWithInput("m1", servicesFile(labeled, labeled), deployBinds, 0, "do not see the data that service s_a writes")
		o.expectSplit("do not see the data that service s_b writes")
		if after := o.Serving("s_a")[0].GetId() + o.Serving("s_b")[0].GetId(); after != before {
			o.T().Fatal("a task was replaced")
		}
		const pinned = mount + ", deploy: {labels: [muster.project-binds=/m], placement: {constraints: [node.hostname==w1]}}"
		o.RunWithInput("m1", servicesFile(pinned, pinned), deployBinds, 0, "")
		o.expectSplit("")
	})
}

func TestSharedDirectoryExcludesOtherMounts(t *testing.T) {
	for name, keys := range map[string]string{
		"host paths": "volumes: ['/var/run/docker.sock:/s', '/etc/localtime:/t', '/nfs/media:/m', './app.sock:/a']",
		"readers":    "volumes: ['./media:/m:ro']",
		"allowed":    mediaMount + ", deploy: {labels: [muster.allow-split=/media]}",
	} {
		t.Run(name, func(t *testing.T) {
			withData(t, 1, func(o volumeOperator) {
				file := servicesFile(keys, keys, mediaMount+", deploy: {mode: global}")
				if name == "host paths" {
					o.RunWithInput("m1", file, deployBinds, 0, "writes to the host path /nfs/media")
				} else {
					o.quietly(file, deployBinds)
				}
				if o.Serving("s_a")[0].GetNodeId() == o.Serving("s_b")[0].GetNodeId() {
					o.T().Error("the services run on one node")
				}
				o.expectSplit("")
			})
		})
	}
}

// Docker's CLI creates the services of a stack one by one, with absolute paths.
func TestSharedDirectoryInAStackOfDockersCLI(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		const create = "service create -q --label com.docker.stack.namespace=s --mount type=bind,target=/m,source="
		o.onW2(func() { o.quietly("", create+"/srv/media --name s_a nginx", create+"/mnt/media --name s_b nginx") })
		o.quietly("", create+"/srv/media --name s_c nginx", create+"/mnt/media --name s_d nginx",
			create+"/srv/media --name s_e --constraint node.hostname==w1 nginx")
		o.expectNodes("s_c", "w2")
		o.expectNodes("s_d", "w1")
		o.expectSplit("")
	})
}
