package nodes

import (
	"slices"
	"testing"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// fullDiskRows run in order. $STATE is the state directory of node2, the worker.
var fullDiskRows = []struct{ name, script string }{
	{"build cache and shared layers", `
		printf 'FROM busybox\nRUN --mount=type=cache,target=/c head -c 5000000 /dev/urandom >/c/f\nARG N\nLABEL n=$N\n' >Dockerfile
		for n in 1 2; do worker build -q --build-arg N=$n .; done
		eventually prints '*Deleted Images*Total reclaimed space: *kB*' sh -c 'muster system prune -f 2>notes'
		prints '*MB of build cache remains*on node2' cat notes
		prints '*Build Cache [5-9].*MB*' muster system df --format '{{.Type}} {{.Size}}'`},
	{"totals match the disk", `
		reported() { muster system df --format '{{.Size}}' | awk '/MB/ {n += $1} END {print int(n)}'; }
		unreported() { echo $(($(du -csx -B1000000 $STATE $MANAGER_STATE | tail -1 | cut -f1) - $(reported))); }
		# The daemons preallocate 2 MiB for each database within seconds of its creation. The baseline must include that.
		for db in $STATE/worker/tasks.db $MANAGER_STATE/worker/tasks.db $MANAGER_STATE/raft/raft.db; do
			eventually prints '?*' du --threshold 2M $db
		done
		before=$(unreported)
		deviation() { echo $(($(unreported) - before)) | tr -d -; }
		head -c 10000000 /dev/urandom >data
		tar -c data | worker import - imported
		printf 'FROM imported\nCOPY data /copy\n' >Dockerfile
		worker build -q .
		eventually prints '[0-3]' deviation
		# Only the unpacked layer is freed, because the cache keeps its blob.
		eventually prints '*Total reclaimed space: 10*MB*' muster system prune -f
		worker builder prune -af
		eventually prints '[0-3]' deviation`},
	{"nearly full", `
		fallocate -l $(($(df -B1 --output=avail $STATE | tail -1) - 8000000)) $STATE/big
		eventually prints '*disk pressure: the free space of *' muster node ls --format '{{.Message}}'
		fails 'disk nearly full: node2' muster node why node2
		prints '*nearly full disk: node2*' sh -c 'muster swarm health 2>&1'
		prints '*disk pressure*' worker info --format '{{.Warnings}}'
		create web --replicas 2 busybox sleep 1d
		prints node1,node1 running web '{{.Node}}'
		eventually prints '*Build Cache 0B*' muster system df --format '{{.Type}} {{.Size}}'`},
	{"full", `
		create db --constraint node.hostname==node2 --mount source=data,target=/data busybox sh -c 'echo row >/data/rows; sleep 1d'
		create hog --constraint node.hostname==node2 busybox sh -c 'while :; do cat /dev/zero >>/file; mktemp -d -p / || sleep 0.1; done >/dev/null 2>/dev/null'
		eventually prints Ready,Unwell muster node ls --format '{{.Status}}'
		# The many ports make the worker's database grow.
		muster service create -q --name mesh --replicas 0 --publish 9000-9400:9000-9400 busybox
		muster service rm db
		eventually prints '' worker ps -q --filter label=com.docker.swarm.service.name=db
		timeout 30 muster volume move --to node1 data
		muster service rm hog
		eventually prints Ready,Ready muster node ls --format '{{.Status}}'
		rm $STATE/big
		eventually prints 'Ready ,Ready ' muster node ls --format '{{.Status}} {{.Message}}'`},
	{"manager low on inodes", `
		mkdir $MANAGER_STATE/many
		(cd $MANAGER_STATE/many && seq $(($(df --output=iavail . | tail -1) - 200)) | xargs touch)
		eventually fails 'error: node1: disk pressure: the free inodes' muster swarm health
		create late --replicas 2 busybox sleep 1d
		prints node2,node2 running late '{{.Node}}'`},
}

// TestFullDisk fills the disk of a worker, first nearly and then to the last block. It then uses up the manager's inodes.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	c := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 2, Disk: 256 << 20}), t, 1)
	worker := c.Nodes[1]
	c.Load(pack.Busybox("busybox:latest"))
	client := dockerrack.Client(t, c.Nodes[0]).With("TESTDATA="+dockerrack.Testdata(""), "STATE="+worker.StateDir(), "WORKER=unix://"+worker.Socket(),
		"MANAGER_STATE="+c.Nodes[0].StateDir())
	for _, row := range fullDiskRows {
		t.Run(row.name, func(t *testing.T) {
			dockerrack.RunScript(t, client, `
				worker() { MUSTER_HOST=$WORKER muster "$@"; }
				create() { muster service create -q --stop-signal KILL --update-monitor 100ms --name "$@"; }`+row.script)
		})
	}
}

// TestDamagedFiles damages files in the state directory, and follows the remedies that the node reports.
func TestDamagedFiles(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 1})
	node := rack.Nodes[0]
	client := dockerrack.Client(t, node).With("TESTDATA="+dockerrack.Testdata(""), "STATE="+node.StateDir(), "ADDR="+node.Addr.String())
	rack.Start()
	fleet.Of(rack, t).Load(pack.Busybox("busybox:latest"))
	dockerrack.RunScript(t, client, `
		printf 'FROM busybox\nRUN --mount=type=cache,target=/c touch /c/cached-$RANDOM\n' >Dockerfile
		muster build -q .
		muster save -o busybox.tar busybox
		muster network create --driver bridge --subnet 172.30.7.0/24 back
		muster run -d --name app --network back busybox sleep 1d`)
	for _, step := range []struct{ name, whileStopped, then string }{
		{"build cache", `zero build/default/containerd-overlayfs/metadata_v2.db`, `
			old=$(find $STATE/containerd/root/*.overlayfs -name 'cached-*')
			muster build -q .
			muster builder prune -af
			eventually test ! -e "${old:?}"`},
		{"records", `truncate -s 9 containers/*.json $(grep -l '"back"' bridges/*)`, `
			fails 'standalone containers: a record is damaged*muster rm' muster node doctor
			fails 'bridge networks: *is damaged*delete the file' muster node doctor`},
		{"remedy for records", `find bridges -size 9c -delete`, `
			muster rm $(docker ps -aq)
			muster network create --driver bridge --subnet 172.30.7.0/24 back
			muster run -d --name app --network back busybox sleep 1d
			muster swarm init --advertise-addr $ADDR
			muster service create -q --name db --update-monitor 100ms --restart-delay 100ms --stop-signal KILL --mount source=data,target=/data busybox \
				sh -c 'echo started >>/data/rows; exec sleep 1d'
			prints 0 muster info --format '{{len .Warnings}}'`},
		{"snapshotter", `: >containerd/root/io.containerd.snapshotter.v1.overlayfs/metadata.db`, `
			eventually prints '*metadata.db is damaged*' muster info --format '{{.Warnings}}'`},
		{"containerd", `zero containerd/root/io.containerd.metadata.v1.bolt/meta.db`, `
			eventually fails 'containerd damaged: node1*meta.db is damaged*rename containerd/root' muster node why self`},
		{"remedy for containerd", `mv containerd/root containerd/damaged && rm -r build`, `
			muster load -i busybox.tar
			muster rm -f app
			muster run --rm --network back busybox true
			muster build -q .
			muster service update -q --force db
			eventually prints 'started,started*' cat $STATE/volumes/data/_data/rows
			eventually muster node why self`},
	} {
		node.Stop()
		dockerrack.RunScript(t, client, `zero() { dd if=/dev/zero of=$1 bs=4096 seek=2 count=$(($(stat -c %s $1) / 4096 - 2)) conv=notrunc; }
			cd $STATE; `+step.whileStopped)
		node.Start()
		t.Run(step.name, func(t *testing.T) { dockerrack.RunScript(t, client, step.then) })
	}
	all, err := node.Processes()
	if left := slices.DeleteFunc(all, func(p nodes.Process) bool { return p.String() != "sleep 1d" }); err != nil || len(left) != 1 {
		t.Errorf("got the processes %v, %v; want only the new task of db", left, err)
	}
}
