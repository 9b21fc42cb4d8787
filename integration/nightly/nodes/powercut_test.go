package nodes

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/fstest"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/muster/muster/integration/internal/dockerrack"
	"github.com/muster/muster/integration/internal/localregistry"
	"github.com/muster/muster/integration/internal/story"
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
	localregistry.Serve(t, host, registry)
	localregistry.WriteHosts(t, certs, registry, `server = "http://`+registry+`"`)
	localregistry.Push(t, host, dockerrack.AppImage(t, "1"), registry+"/app:1")
	busybox, err := pack.Debian(t.Context(), pack.DefaultCache(), pack.Busybox("busybox:latest"))
	if err != nil {
		t.Fatal(err)
	}
	client := dockerrack.Client(t, manager).With("TESTDATA="+dockerrack.Testdata(""), "BUSYBOX="+busybox, "CONTEXT="+t.TempDir(),
		"REGISTRY="+registry, "LOGIN="+localregistry.User, "PASSWORD="+localregistry.Password, "WORKER=unix://"+worker.Socket(),
		"ROOT1="+manager.StateDir()+"/containerd/root", "ROOT2="+worker.StateDir()+"/containerd/root")
	rack.Start()
	for _, row := range powerCutRows {
		t.Run(row.name, func(t *testing.T) {
			dockerrack.RunScript(t, client, row.before)
			manager.Kill()
			manager.Start()
			dockerrack.RunScript(t, client, row.after)
		})
	}
	t.Run("repair without a cluster", func(t *testing.T) {
		dockerrack.RunScript(t, client, `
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
		dockerrack.RunScript(t, client, `eventually prints '*built*busybox*committed*imported*' env MUSTER_HOST=$WORKER muster images`)
		worker.Kill()
		worker.Start()
		dockerrack.RunScript(t, client, `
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

// layerSources each create the image $IMAGE with the directory "data", which is also in layer.tar and image.tar.
var layerSources = []struct{ name, script string }{
	{"pull", `muster pull -q $IMAGE`},
	{"load", `muster load -i image.tar`},
	{"import", `docker import layer.tar $IMAGE`},
	{"commit", `
		tar c -T /dev/null | docker import - empty
		container=$(docker create --pull never empty /none)
		docker cp - $container:/ <layer.tar
		docker commit $container $IMAGE`},
	{"build", `printf 'FROM scratch\nCOPY data /data\n' | muster build -t $IMAGE -f - .`},
	{"deploy-build", `printf 'FROM scratch\nCOPY data /data\n' | muster build -o type=image,name=$IMAGE,unpack=false -f - .`},
}

// TestLayersSurvivePowerCut covers both ways to sync a layer: many files on an idle disk take one syncfs. That call also
// syncs earlier layers, so each case needs its own power cut.
func TestLayersSurvivePowerCut(t *testing.T) {
	t.Parallel()
	certs := t.TempDir()
	rack := nodes.Build(t, nodes.Config{Nodes: 1, Disk: 2 << 30, Flags: []string{"--registry-dir", certs}})
	node, host := rack.Nodes[0], rack.Clients[0]
	registry := host.Addr.String() + ":5000"
	localregistry.Serve(t, host, registry)
	localregistry.WriteHosts(t, certs, registry, `server = "http://`+registry+`"`)
	client := dockerrack.Client(t, node).With("TESTDATA=" + dockerrack.Testdata(""))
	rack.Start()
	dockerrack.RunScript(t, client, fmt.Sprintf("echo %q | muster login -u %s --password-stdin %s", localregistry.Password, localregistry.User, registry))
	for _, disk := range []string{"idle", "busy"} {
		for _, files := range []int{3, 2000} {
			for _, source := range layerSources {
				title := fmt.Sprintf("%s-%d-%s", source.name, files, disk)
				t.Run(title, func(t *testing.T) {
					ref := registry + "/" + title + ":latest"
					shell := client.With("IMAGE=" + ref)
					shell.Dir = t.TempDir()
					localregistry.Push(t, host, writeLayer(t, shell.Dir, files, ref), ref)
					dockerrack.RunScript(t, shell, `sync --file-system .`) // the host's dirty pages would rule syncfs out
					if disk == "busy" {
						keepDiskBusy(t, node)
					}
					dockerrack.RunScript(t, shell, source.script)
					node.Kill()
					node.Start()
					dockerrack.RunScript(t, shell, `
						docker cp $(docker create --pull never $IMAGE /none):/data copy
						diff -rq data copy
						prints '*: ok' muster image verify $IMAGE`)
				})
			}
		}
	}
}

// writeLayer writes the directory "data" with random files into dir, and archives it as layer.tar and image.tar.
func writeLayer(t *testing.T, dir string, files int, ref string) v1.Image {
	t.Helper()
	tree := fstest.MapFS{}
	for i := range files {
		tree[fmt.Sprintf("data/%d/%d", i/20, i)] = &fstest.MapFile{Data: []byte(rand.Text())}
	}
	if err := os.CopyFS(dir, tree); err != nil {
		t.Fatal(err)
	}
	archive := filepath.Join(dir, "layer.tar")
	story.Try(nodes.Output(t.Context(), "tar", "-C", dir, "-cf", archive, "data")).Must(t)
	image := story.Try(mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}})).Must(t)
	image = story.Try(mutate.AppendLayers(image, story.Try(tarball.LayerFromFile(archive)).Must(t))).Must(t)
	if err := tarball.WriteToFile(filepath.Join(dir, "image.tar"), story.Try(name.NewTag(ref)).Must(t), image); err != nil {
		t.Fatal(err)
	}
	return image
}

// keepDiskBusy rewrites a file of 256 MiB on a node's disk until the node loses power.
func keepDiskBusy(t *testing.T, node *nodes.Node) {
	t.Helper()
	const write = `dd if=/dev/zero of="$0" bs=1M count=256 status=none`
	writer := node.Command(t.Context(), "sh", "-ec", write+` conv=notrunc; echo; while :; do `+write+` conv=notrunc,fdatasync; done`,
		filepath.Join(node.StateDir(), "busy"))
	started := story.Try(writer.StdoutPipe()).Must(t)
	if err := writer.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = writer.Wait() })
	story.Try(started.Read(make([]byte, 1))).Must(t)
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
