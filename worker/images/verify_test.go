package images_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/worker/executor/containerd"
	"github.com/muster/muster/worker/images"
)

// Patterns below containerd's root directory.
const (
	blobFiles  = "*.content/blobs/sha256/*"
	layerDirs  = "*.overlayfs/snapshots/*"
	layerFiles = layerDirs + "/fs/*"
)

// fragileStore is a store whose files a test can damage.
type fragileStore struct {
	*images.Store
	t     *testing.T
	root  string
	blobs content.Store
}

func newFragileStore(t *testing.T, peer images.Fetcher) fragileStore {
	t.Helper()
	f := fragileStore{t: t}
	f.Store = store(t, func(c *images.Config) {
		c.Fetcher = peer
		f.blobs = c.Client.ContentStore()
		f.root = filepath.Join(filepath.Dir(c.CertsDir), "state", "root")
	})
	return f
}

func (f fragileStore) damage(pattern string, do func(path string) error) {
	f.t.Helper()
	for _, path := range must(filepath.Glob(filepath.Join(f.root, pattern))) {
		if err := do(path); err != nil {
			f.t.Fatal(err)
		}
	}
}

func (f fragileStore) verify(name string) (result *controlpb.VerifyImagesResponse) {
	f.t.Helper()
	request := &controlpb.VerifyImagesRequest{Images: []string{name}, Peers: []string{"peer"}, RegistryAuth: login("ann", "secret")}
	err := images.Verify(f.t.Context(), f.Store, request, func(r *controlpb.VerifyImagesResponse) error {
		result = r
		return nil
	})
	if err != nil || result == nil {
		f.t.Fatalf("verify %s: %v, %v", name, result, err)
	}
	return result
}

func (f fragileStore) wantRepaired(name string, blobs, files uint32) {
	f.t.Helper()
	if r := f.verify(name); r.GetErr() != "" || r.GetRepairedBlobs() != blobs || r.GetRepairedFiles() != files {
		f.t.Fatalf("verify: %v, want %d blobs and %d files repaired", r, blobs, files)
	}
}

func truncate(path string) error { return os.Truncate(path, 0) }

func TestVerifyRepairsFromRegistry(t *testing.T) {
	s := newFragileStore(t, nil)
	name := startRegistry(t, sample(t)) + "/team/web:1"
	must(s.Pull(t.Context(), name, login("ann", "secret"), quiet))
	s.wantRepaired(name, 0, 0)
	s.damage(layerFiles, truncate)
	s.damage(blobFiles, truncate)
	s.wantRepaired(name, 5, 3)
	s.damage(layerDirs, os.RemoveAll)
	s.damage(blobFiles, os.Remove)
	s.wantRepaired(name, 5, 3)
	collect(t, s.Store)
	s.wantRepaired(name, 0, 0)
	if left := must(filepath.Glob(filepath.Join(s.root, layerDirs))); len(left) != 3 {
		t.Errorf("snapshots %v remain, want the three layers", left)
	}
}

func TestVerifyRepairsPushedImage(t *testing.T) {
	s := newFragileStore(t, nil)
	name := startRegistry(t, sample(t)) + "/team/pushed:1"
	load(t, s.Store, name, sample(t))
	must(images.Push(t.Context(), s.Store, &controlpb.PushImageRequest{Image: name, RegistryAuth: login("ann", "secret")}, quiet))
	s.damage(blobFiles, truncate)
	s.wantRepaired(name, 5, 0)
}

func TestVerifyRepairsBlobInBuildHistory(t *testing.T) {
	img, s := sample(t), newFragileStore(t, nil)
	name := startRegistry(t, img) + "/team/web:1"
	must(s.Pull(t.Context(), name, login("ann", "secret"), quiet))
	config := must(img.RawConfigFile())
	blob := ocispec.Descriptor{Digest: digest.FromBytes(config), Size: int64(len(config))}
	history := namespaces.WithNamespace(t.Context(), containerd.Namespace+"_history")
	keep := content.WithLabels(map[string]string{"containerd.io/gc.root": "true"})
	if err := content.WriteBlob(history, s.blobs, "config", bytes.NewReader(config), blob, keep); err != nil {
		t.Fatal(err)
	}
	s.damage(blobFiles+blob.Digest.Encoded(), truncate)
	s.wantRepaired(name, 1, 0)
}

func TestVerifySendsLoginOnlyToNamedRepository(t *testing.T) {
	s := newFragileStore(t, nil)
	pulled, renamed := startRegistry(t, sample(t))+"/team/web:1", "127.0.0.1:1/web:1"
	must(s.Pull(t.Context(), pulled, login("ann", "secret"), quiet))
	if err := images.Tag(t.Context(), s.Store, pulled, renamed); err != nil {
		t.Fatal(err)
	}
	s.damage(blobFiles, truncate)
	if r := s.verify(renamed); r.GetRepairedBlobs() > 0 {
		t.Fatalf("the login for %s was sent to another registry: %v", renamed, r)
	}
	s.wantRepaired(pulled, 5, 0)
}

func TestVerifyRepairsLoadedImage(t *testing.T) {
	img, peer := sample(t), newFragileStore(t, nil)
	s := newFragileStore(t, peerFetcher(dial(t, peer.Store)))
	load(t, peer.Store, "web:1", img)
	load(t, s.Store, "web:1", img)
	s.damage(blobFiles, truncate)
	s.wantRepaired("web:1", 5, 0)

	layer := must(must(img.Layers())[0].Digest())
	for _, holder := range []fragileStore{s, peer} {
		holder.damage(blobFiles+layer.Hex, func(path string) error { return os.WriteFile(path, make([]byte, must(os.Stat(path)).Size()), 0o600) })
	}
	if r := s.verify("web:1"); !strings.Contains(r.GetErr(), "load the image") {
		t.Fatalf("verify without an intact copy: %v, want advice to load the image", r)
	}
	if _, err := images.Resolve(t.Context(), s.Store, "web:1", ""); err != nil {
		t.Errorf("the image no longer runs: %v", err)
	}
	if found := must(images.FindBlobs(t.Context(), s.Store, []string{layer.String()})); len(found) > 0 {
		t.Error("a remote load would omit the damaged blob")
	}
	load(t, s.Store, "web:1", img)
	s.wantRepaired("web:1", 0, 0)
}

func TestLoadReplacesBlobsBelowDamagedManifest(t *testing.T) {
	img, s := sample(t), newFragileStore(t, nil)
	load(t, s.Store, "web:1", img)
	layer := must(must(img.Layers())[0].Digest()).String()
	cycle := content.Info{Digest: digest.Digest(layer), Labels: map[string]string{"containerd.io/gc.ref.content.blob": layer}}
	must(s.blobs.Update(namespaces.WithNamespace(t.Context(), containerd.Namespace), cycle, "labels"))
	s.damage(blobFiles, truncate)
	if r := s.verify("web:1"); !strings.Contains(r.GetErr(), "load the image") {
		t.Fatalf("verify without an intact copy: %v, want advice to load the image", r)
	}
	load(t, s.Store, "web:1", img)
	s.wantRepaired("web:1", 0, 0)
}

func TestVerifyRejectsBlobWithAnotherLayersDiffID(t *testing.T) {
	s := newFragileStore(t, nil)
	load(t, s.Store, "web:1", sample(t))
	load(t, s.Store, "other:1", sample(t))
	crafted := must(images.Read(t.Context(), s.Store, "web:1", ""))
	crafted.Layers = must(images.Read(t.Context(), s.Store, "other:1", "")).Layers
	must(images.Create(t.Context(), s.Store, "crafted:1", crafted))
	if r := s.verify("crafted:1"); !strings.Contains(r.GetErr(), "config lists") {
		t.Errorf("verify: %v, want a mismatch", r)
	}
	s.wantRepaired("web:1", 0, 0)
}
