package devices

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/resource"
)

const gpus = `cdiVersion: 0.6.0
kind: nvidia.com/gpu
devices:
- {name: "0", containerEdits: {deviceNodes: [{path: /dev/nvidia0}]}}
- {name: "1", containerEdits: {deviceNodes: [{path: /dev/nvidia1}]}}
- {name: GPU-5f1c, containerEdits: {deviceNodes: [{path: /dev/nvidia0}]}}
- {name: all, containerEdits: {deviceNodes: [{path: /dev/nvidia0}, {path: /dev/nvidia1}]}}
`

func TestCatalog(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{"nvidia.yaml": {Data: []byte(gpus)}, "broken.json": {Data: []byte("{")}}); err != nil {
		t.Fatal(err)
	}
	c := Catalog{Dirs: []string{dir, filepath.Join(dir, "missing")}}
	names, offer := c.Describe(nil)
	if len(offer) != 1 || resource.Format(offer[0]) != "nvidia.com/gpu=0,1" || !slices.Contains(names, "nvidia.com/gpu=all") {
		t.Errorf("offers %v and names %q, want each GPU once and all its names", offer, names)
	}
	given := []*clusterpb.GenericResource{{Kind: "nvidia.com/gpu", Names: []string{"1"}}}
	if _, offer := c.Describe(given); !slices.Equal(offer, given) {
		t.Errorf("offers %v, want the configured resources", offer)
	}
	if err := c.Check(t.Context()); err == nil || !strings.Contains(err.Error(), "broken.json") || strings.Contains(err.Error(), "missing") {
		t.Errorf("Check = %v, want the broken spec named", err)
	}
	for _, gone := range []string{"7", "/dev/gone"} {
		given[0].Names = []string{gone}
		if err := c.Inject(t.Context(), new(specs.Spec), &clusterpb.Task{Generic: given}); !errdefs.IsInvalidArgument(err) {
			t.Errorf("Inject of %s = %v, want an invalid argument", gone, err)
		}
	}
}

func TestPaths(t *testing.T) {
	node := &fstest.MapFile{Mode: fs.ModeDevice}
	root := fstest.MapFS{"dev/kvm": node, "dev/net/tun": node, "dev/pts/0": node, "dev/note": {}, "dev/cdrom": {Mode: fs.ModeSymlink}}
	if got, want := strings.Join(paths(root), " "), "/dev/cdrom /dev/kvm /dev/net/tun /dev/pts/"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	root["dev/"+strings.Repeat("x", maxListed)] = node
	if got := paths(root); !slices.Equal(got, []string{"/dev/"}) {
		t.Errorf("%d paths, want only the directory", len(got))
	}
}
