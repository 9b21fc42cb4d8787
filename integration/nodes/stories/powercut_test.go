package stories

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/worker/volumes"
)

// powerCutRows each run a script, cut the power, and run another. Each row needs its own cut, and no container may exit
// just before it, because unmounting an overlay syncs the entire disk.
var powerCutRows = []struct{ name, before, after string }{
	{"load, pull, import and create", `
		muster load -i $BUSYBOX
		echo $PASSWORD | muster login -u $LOGIN --password-stdin $REGISTRY
		muster pull -q $REGISTRY/app:1
		echo imported >file
		tar c file | docker import - imported
		docker create --pull never --name imported imported /file`, `
		prints loaded docker run --pull never --rm busybox echo loaded
		prints imported sh -c 'docker cp imported:/file - | tar xO'`},
	{"commit", `
		docker run --pull never --name base busybox sh -c 'mkdir /data; echo committed >/data/file'
		docker commit base committed`, `
		prints committed docker run --pull never --rm committed cat /data/file`},
	{"volume", `
		docker run --pull never -d --name filled -v filled:/data committed sleep 1000`, `
		prints committed docker run --pull never --rm -v filled:/mnt busybox cat /mnt/file`},
	{"build", `
		echo built >$CONTEXT/file
		printf 'FROM scratch\nCOPY file /\n' >$CONTEXT/Dockerfile
		muster build -t built $CONTEXT`, `
		docker create --pull never --name built built /file
		prints built sh -c 'docker cp built:/file - | tar xO'`},
	{"build cache", `
		echo cached >$CONTEXT/file
		printf 'FROM scratch\nCOPY file /\n' >$CONTEXT/Dockerfile
		muster build -o out $CONTEXT`, `
		prints '*CACHED*' sh -c 'muster build --progress plain -o out $CONTEXT 2>&1'
		echo 'COPY file /again' >>$CONTEXT/Dockerfile
		muster build -o out $CONTEXT
		prints cached,cached cat out/file out/again`},
}

// TestImagesSurvivePowerCut also covers the repair of images that were damaged anyway.
func TestImagesSurvivePowerCut(t *testing.T) {
	t.Parallel()
	certs := t.TempDir()
	rack := nodes.Build(t, nodes.Config{Nodes: 2, Disk: 1 << 30, Flags: []string{"--registry-dir", certs}})
	manager, worker, host := rack.Nodes[0], rack.Nodes[1], rack.Clients[0]
	registry := host.Addr.String() + ":5000"
	serveRegistry(t, host, registry)
	writeHosts(t, certs, registry, `server = "http://`+registry+`"`)
	push(t, host, appImage(t, "1"), registry+"/app:1")
	busybox, err := pack.Debian(t.Context(), pack.DefaultCache(), pack.Busybox("busybox:latest"))
	if err != nil {
		t.Fatal(err)
	}
	client := dockerOn(t, manager).With("TESTDATA="+dockerTestdata(""), "BUSYBOX="+busybox, "CONTEXT="+t.TempDir(),
		"REGISTRY="+registry, "LOGIN="+user, "PASSWORD="+password, "WORKER=unix://"+worker.Socket(),
		"ROOT1="+manager.StateDir()+"/containerd/root", "ROOT2="+worker.StateDir()+"/containerd/root")
	rack.Start()
	for _, row := range powerCutRows {
		t.Run(row.name, func(t *testing.T) {
			runScript(t, client, row.before)
			manager.Kill()
			manager.Start()
			runScript(t, client, row.after)
		})
	}
	t.Run("repair without a cluster", func(t *testing.T) {
		runScript(t, client, `
			prints "$REGISTRY/app:1: ok,built:latest: ok,busybox:latest: ok,committed:latest: ok,imported:latest: ok" muster image verify
			fails 'is not on any checked node' muster image verify missing
			docker run --pull never --name kept -u 65534 committed id -g
			find $ROOT1/*.overlayfs -type f \( -name busybox -o -name passwd \) -exec truncate -s 0 {} +
			fails 'exec format error' docker run --pull never --rm -u 65534 busybox id -g
			prints 'busybox:latest: repaired*' muster image verify busybox
			prints 65534 docker start -a kept
			prints 65534 docker run --pull never --rm -u 65534 busybox id -g`)
	})
	t.Run("copy from a peer, and repair in a cluster", func(t *testing.T) {
		manager.MustMuster("swarm", "init", "--advertise-addr", manager.Addr.String())
		fleet.Of(rack, t).Join(worker, "worker")
		runScript(t, client, `eventually prints '*built*busybox*committed*imported*' env MUSTER_HOST=$WORKER muster images`)
		worker.Kill()
		worker.Start()
		runScript(t, client, `
			# The node counts as ready throughout a quick reboot. Its own socket responds only once its control port is open.
			eventually env MUSTER_HOST=$WORKER muster images
			eventually prints Ready,Ready muster node ls --format '{{.Status}}'
			prints '* on node1: ok,* on node2: ok' muster image verify busybox
			prints '*: ok,*: ok,*: ok,*: ok' muster image verify --node node2
			find $ROOT2/*.overlayfs $ROOT2/*.content/blobs -type f -size +500k -exec truncate -s 0 {} +
			muster service create -d --name web --restart-delay 1s --constraint node.hostname==node2 busybox sleep 1000
			eventually fails 'muster image verify --node node2' muster service why web
			prints '*on node2: repaired (files: 1, blobs: 1)*' muster image verify --node node2
			eventually prints 1/1 muster service ls --format '{{.Replicas}}'
			prints 'busybox*: ok' env MUSTER_HOST=$WORKER muster image verify busybox`)
	})
}

// TestFilledVolumeSurvivesPowerCut runs no daemon, whose other writes could sync the volume by accident.
func TestFilledVolumeSurvivesPowerCut(t *testing.T) {
	t.Parallel()
	node := nodes.Build(t, nodes.Config{
		Nodes: 1, Disk: 16 << 20,
		Command: func(*nodes.Node) []string { return []string{"sleep", "1000"} },
		Ready:   func(*nodes.Node) error { return nil },
	}).Nodes[0]
	image, volume := t.TempDir(), filepath.Join(node.StateDir(), "volume")
	if _, err := nodes.Output(t.Context(), "sh", "-ec", `printf data >"$1/file"; mkdir "$2"; sync "$2"`, "sh", image, volume); err != nil {
		t.Fatal(err)
	}
	if err := volumes.New(t.TempDir()).Fill(volume, image); err != nil {
		t.Fatal(err)
	}
	node.Kill()
	node.Start()
	if got, err := os.ReadFile(filepath.Join(volume, "file")); string(got) != "data" {
		t.Errorf("the volume's file contains %q (%v), want the image's data", got, err)
	}
}
