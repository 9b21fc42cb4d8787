package images_test

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/worker/images"
)

// must unwraps the result of a call that fails only if the test is wrong.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// singleLayerImage is an image of one layer.
func singleLayerImage(architecture string, layer v1.Layer) v1.Image {
	config := &v1.ConfigFile{OS: "linux", Architecture: architecture, RootFS: v1.RootFS{Type: "layers"}}
	return must(mutate.AppendLayers(must(mutate.ConfigFile(empty.Image, config)), layer))
}

// TestTagSavePush covers the hard case: an image for two platforms, with a layer that the node has already unpacked
// from a different blob.
func TestTagSavePush(t *testing.T) {
	ctx, s, emptyTar := t.Context(), store(t, nil), make([]byte, 1024)
	opener := func(data []byte) tarball.Opener {
		return func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data)), nil }
	}
	layer := must(tarball.LayerFromOpener(opener(emptyTar)))
	plain := singleLayerImage("amd64", static.NewLayer(emptyTar, types.DockerUncompressedLayer))
	source, target, auth := startRegistry(t, plain), startRegistry(t, plain), login("ann", "secret")
	asAnn := remote.WithAuth(&authn.Basic{Username: "ann", Password: "secret"})
	var index v1.ImageIndex = empty.Index
	for _, architecture := range []string{"arm64", "amd64"} {
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add: singleLayerImage(architecture, layer), Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: architecture}},
		})
	}
	if err := remote.WriteIndex(must(name.NewTag(source+"/both:1")), index, asAnn); err != nil {
		t.Fatal(err)
	}
	must(s.Pull(ctx, source+"/team/web:1", auth, quiet))
	id := must(s.Pull(ctx, source+"/both:1", auth, quiet)).GetDigest()
	given := func() (n int) {
		for _, i := range must(s.Held(ctx)) {
			if image.Given(i) {
				n++
			}
		}
		return n
	}

	t.Run("tag", func(t *testing.T) {
		for from, to := range map[string]string{source + "/both:1": target + "/copy:a", id[:19]: target + "/copy:b"} {
			if err := images.Tag(ctx, s, from, to); err != nil {
				t.Fatal(err)
			}
		}
		if err := images.Tag(ctx, s, id, "copy@"+id); !errdefs.IsInvalidArgument(err) {
			t.Errorf("a digest as the name: %v", err)
		}
		got, err := images.Inspect(ctx, s, id)
		if err != nil || len(got.GetImages()) != 3 || got.GetLayerBytes()[0] != must(layer.Size()) || !strings.Contains(string(got.GetConfig()), "amd64") || given() != 2 {
			t.Errorf("Inspect = %v, %v; %d count as loaded", got, err, given())
		}
	})
	t.Run("push", func(t *testing.T) {
		r := &controlpb.PushImageRequest{Image: target + "/copy", AllTags: true}
		if _, err := images.Push(ctx, s, r, quiet); !errdefs.IsPermissionDenied(err) || !strings.Contains(err.Error(), "muster login") {
			t.Errorf("without a login: %v", err)
		}
		r.RegistryAuth = auth
		pushed, err := images.Push(ctx, s, r, quiet)
		if err != nil || len(pushed) != 2 || given() != 0 {
			t.Fatalf("Push = %v, %v; %d still count as loaded", pushed, err, given())
		}
		for _, p := range pushed {
			remoteImage := must(remote.Image(must(name.NewTag(p.GetName())), asAnn))
			if err := validate.Image(remoteImage); err != nil || must(remoteImage.Digest()).String() != p.GetDigest() {
				t.Errorf("%v in the registry: %v", p, err)
			}
		}
	})
	t.Run("a tag keeps the platforms that its repository has", func(t *testing.T) {
		if err := images.Tag(ctx, s, id, source+"/both:2"); err != nil {
			t.Fatal(err)
		}
		must(images.Push(ctx, s, &controlpb.PushImageRequest{Image: source + "/both:2", RegistryAuth: auth}, quiet))
		if remoteImage := must(remote.Head(must(name.NewTag(source+"/both:2")), asAnn)); remoteImage.Digest.String() != id {
			t.Errorf("the registry has %s, want the index %s", remoteImage.Digest, id)
		}
	})
	t.Run("save", func(t *testing.T) {
		var saved bytes.Buffer
		if err := images.Save(ctx, s, []string{id, "nothing"}, &saved); !errdefs.IsNotFound(err) || saved.Len() > 0 {
			t.Errorf("Save with a missing image: %v, %d bytes", err, saved.Len())
		}
		if err := images.Save(ctx, s, []string{target + "/copy", target + "/copy:a"}, &saved); err != nil {
			t.Fatal(err)
		}
		if err := validate.Image(must(tarball.Image(opener(saved.Bytes()), nil))); err != nil {
			t.Errorf("as a docker-archive: %v", err)
		}
		var byID bytes.Buffer
		must(0, images.Save(ctx, s, []string{id, id[7:19]}, &byID))
		must(s.Remove(ctx, id, false, noUsers))
		if loaded, err := s.Load(ctx, &byID, quiet); err != nil || len(loaded) != 1 || loaded[0].GetName() != "" || loaded[0].GetDigest() != id {
			t.Errorf("an image that was saved by ID loads as %v, %v; want it without a name", loaded, err)
		}
		if loaded, err := s.Load(ctx, &saved, quiet); err != nil || len(loaded) != 2 || loaded[0].GetDigest() != id {
			t.Errorf("Load = %v, %v", loaded, err)
		}
	})
}
