package images_test

import (
	"archive/tar"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/match"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/ulikunitz/xz"

	"github.com/muster/muster/integration/needs"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/worker/images"
)

func peerFetcher(client nodepb.PeerServiceClient) images.Fetcher {
	return images.PeerClient{Dial: func(string) (nodepb.PeerServiceClient, error) { return client, nil }}
}

// imageForArch returns an image whose config declares the given architecture.
func imageForArch(t *testing.T, architecture string) v1.Image {
	t.Helper()
	img := sample(t)
	file, err := img.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	file = file.DeepCopy()
	file.Architecture = architecture
	if img, err = mutate.ConfigFile(img, file); err != nil {
		t.Fatal(err)
	}
	return img
}

// multiPlatformIndex returns an index with an image for each platform.
func multiPlatformIndex(t *testing.T, built map[string]v1.Image) v1.ImageIndex {
	t.Helper()
	index := v1.ImageIndex(empty.Index)
	for architecture, img := range built {
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{
			Platform: &v1.Platform{OS: "linux", Architecture: architecture},
		}})
	}
	return index
}

// ociLayout returns an OCI layout as build tools write it. The images in the parameter "left" are listed
// without their content.
func ociLayout(t *testing.T, name string, content mutate.Appendable, left ...v1.Image) []byte {
	t.Helper()
	return packedIndex(t, mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: content, Descriptor: v1.Descriptor{
		Annotations: map[string]string{"org.opencontainers.image.ref.name": name},
	}}), left...)
}

func packedIndex(t *testing.T, index v1.ImageIndex, left ...v1.Image) []byte {
	t.Helper()
	dir := t.TempDir()
	if _, err := layout.Write(dir, index); err != nil {
		t.Fatal(err)
	}
	for _, img := range left {
		dgst, err := img.Digest()
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(filepath.Join(dir, "blobs", dgst.Algorithm, dgst.Hex)); err != nil {
			t.Fatal(err)
		}
	}
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	if err := w.AddFS(os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// TestBulkLoadWhatToolsWrite loads archives and layouts in the forms that tools produce.
func TestBulkLoadWhatToolsWrite(t *testing.T) {
	needs.Bulk(t)
	s := store(t, nil)
	amd, other, arm := sample(t), imageForArch(t, "386"), imageForArch(t, "arm64")
	zeros := "web@sha256:" + strings.Repeat("0", 64)
	tests := map[string]struct {
		archive []byte
		wantErr string // a substring of the error
	}{
		"all platforms":                       {ociLayout(t, "web:1", multiPlatformIndex(t, map[string]v1.Image{"amd64": amd, "arm64": arm})), ""},
		"other platforms omitted":             {ociLayout(t, "web:1", multiPlatformIndex(t, map[string]v1.Image{"amd64": amd, "386": other, "arm64": arm}), other, arm), ""},
		"this platform omitted":               {ociLayout(t, "web:1", multiPlatformIndex(t, map[string]v1.Image{"amd64": amd, "arm64": arm}), amd), "is missing the manifest"},
		"archive for another platform":        {archive(t, "web:1", arm), "it is for linux/arm64, this node is linux/amd64"},
		"layout for another platform":         {ociLayout(t, "web:1", arm), "it is for linux/arm64"},
		"index for another platform":          {ociLayout(t, "web:1", multiPlatformIndex(t, map[string]v1.Image{"arm64": arm})), "it is for linux/arm64"},
		"index entry with the wrong platform": {ociLayout(t, "web:1", multiPlatformIndex(t, map[string]v1.Image{"amd64": arm})), "it is for linux/arm64, this node is linux/amd64"},
		"name with the wrong digest":          {ociLayout(t, zeros, amd), "the archive entry with this name has the digest sha256:"},
		"xz":                                  {xzipped(t, archive(t, "web:1", amd)), ""},
		"bzip2":                               {bzipped(t, archive(t, "web:1", amd)), ""},
		"lz4":                                 {[]byte("\x04\x22\x4d\x18 and so on"), "compressed with lz4; the supported formats are gzip, zstd, xz, bzip2"},
		"nothing":                             {nil, "it is empty: check whether the command that wrote it failed"},
		"truncated xz":                        {xzipped(t, archive(t, "web:1", amd))[:1<<20], "is truncated"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			loaded, err := s.Load(t.Context(), bytes.NewReader(tt.archive), quiet)
			if tt.wantErr != "" {
				if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), tt.wantErr) {
					t.Errorf("Load = %v, %v, want %q", loaded, err, tt.wantErr)
				}
				wantStored(t, s)
				return
			}
			if err != nil || len(loaded) != 1 || loaded[0].GetName() != "docker.io/library/web:1" {
				t.Fatalf("Load = %v, %v", loaded, err)
			}
			if _, err := s.Remove(t.Context(), "web:1", false, noUsers); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestLoadSkipsImagesOfOtherPlatforms(t *testing.T) {
	s := store(t, nil)
	amd, arm := sample(t), imageForArch(t, "arm64")
	tests := map[string]mutate.Appendable{
		"a single image":                     arm,
		"an index":                           multiPlatformIndex(t, map[string]v1.Image{"arm64": arm}),
		"an index saved on another platform": multiPlatformIndex(t, map[string]v1.Image{"amd64": imageForArch(t, "amd64"), "arm64": arm}),
	}
	for desc, other := range tests {
		t.Run(desc, func(t *testing.T) {
			index := v1.ImageIndex(empty.Index)
			for name, add := range map[string]mutate.Appendable{"web:1": amd, "db:1": other} {
				index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: add, Descriptor: v1.Descriptor{
					Annotations: map[string]string{"org.opencontainers.image.ref.name": name},
				}})
			}
			var left []v1.Image
			if nested, ok := other.(v1.ImageIndex); ok {
				var err error
				if left, err = partial.FindImages(nested, match.Platforms(v1.Platform{OS: "linux", Architecture: "amd64"})); err != nil {
					t.Fatal(err)
				}
			}
			var warnings []string
			loaded, err := s.Load(t.Context(), bytes.NewReader(packedIndex(t, index, left...)), func(p images.Progress) {
				if p.Warning != "" {
					warnings = append(warnings, p.Warning)
				}
			})
			if err != nil || len(loaded) != 1 || loaded[0].GetName() != "docker.io/library/web:1" {
				t.Fatalf("Load = %v, %v", loaded, err)
			}
			if len(warnings) != 1 || !strings.Contains(warnings[0], `"db:1"`) || !strings.Contains(warnings[0], "linux/amd64") {
				t.Errorf("warnings = %q", warnings)
			}
			if _, err := s.Remove(t.Context(), "web:1", false, noUsers); err != nil {
				t.Error(err)
			}
			wantStored(t, s)
		})
	}
}

func xzipped(t *testing.T, raw []byte) []byte {
	t.Helper()
	var b bytes.Buffer
	w, err := xz.NewWriter(&b)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(raw); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func bzipped(t *testing.T, raw []byte) []byte {
	t.Helper()
	needs.Programs(t, "bzip2")
	cmd := exec.CommandContext(t.Context(), "bzip2", "-c")
	cmd.Stdin = bytes.NewReader(raw)
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return out
}
