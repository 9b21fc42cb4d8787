package images_test

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/internal/image/thintar"
	controlpb "github.com/muster/muster/proto/control/v1"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/images"
)

// observer is a node with the given containers.
type observer struct {
	containers []*standalonepb.Container
	events     []string
}

func (o *observer) Containers() []*standalonepb.Container { return o.containers }

func (o *observer) ImageEvent(action string, _ digest.Digest, _ string) {
	o.events = append(o.events, action)
}

func importImage(t *testing.T, s *images.Store, tag string) string {
	t.Helper()
	layer := must(must(random.Layer(100, types.DockerLayer)).Compressed())
	return must(images.Import(t.Context(), s, &controlpb.ImportOptions{Name: tag, Changes: []string{"USER ann"}}, layer)).String()
}

func listed(t *testing.T, s *images.Store) (names []string) {
	t.Helper()
	records, view, err := s.List(t.Context())
	for _, record := range must(records, err) {
		names = append(names, view(record).GetName())
	}
	return names
}

// TestCreatedImageOutlivesItsTag follows an imported image after its tag has moved.
func TestCreatedImageOutlivesItsTag(t *testing.T) {
	ctx, node := t.Context(), new(observer)
	s := store(t, func(c *images.Config) { c.Observer = node })
	old := importImage(t, s, "web:1")
	importImage(t, s, "web:1")
	if got := listed(t, s); !slices.Equal(got, []string{"docker.io/library/web:1", ""}) {
		t.Errorf("listed %q", got)
	}
	if spare := must(images.ShelfOf(s).Spare(ctx)); len(spare) > 0 {
		t.Errorf("the automatic cleanup would remove %v", spare)
	}
	if img := must(images.Resolve(ctx, s, old[7:15], "")); img.Digest.String() != old || img.Config.User != "ann" {
		t.Errorf("resolved %+v", img)
	}
	if _, err := images.RemoveUntagged(ctx, s, "web:1", noUsers); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("pruning a tagged image: %v", err)
	}
	var saved bytes.Buffer
	must(0, images.Save(ctx, s, []string{old}, &saved))
	must(images.RemoveUntagged(ctx, s, old, noUsers))
	if _, err := images.Resolve(ctx, s, old, ""); !errdefs.IsNotFound(err) {
		t.Errorf("after the removal: %v", err)
	}
	if loaded := must(s.Load(ctx, &saved, quiet)); len(loaded) != 1 || loaded[0].GetName() != "" || loaded[0].GetDigest() != old {
		t.Errorf("loaded %v", loaded)
	}
	if got := strings.Join(node.events, " "); got != "tag import tag import save delete load" {
		t.Errorf("events: %s", got)
	}
	for _, bad := range []string{"", "not a tar archive"} {
		if _, err := images.Import(ctx, s, nil, strings.NewReader(bad)); !errdefs.IsInvalidArgument(err) {
			t.Errorf("importing %q: %v", bad, err)
		}
	}
}

func TestRemovalConflictsWithStandaloneContainers(t *testing.T) {
	node := new(observer)
	s := store(t, func(c *images.Config) { c.Observer = node })
	id := importImage(t, s, "web:1")
	const running, exited = standalonepb.State_STATE_RUNNING, standalonepb.State_STATE_EXITED
	for _, step := range []struct {
		state standalonepb.State
		name  string
		force bool
		want  string
		left  int
	}{
		{exited, "web:1", false, "unable to delete web:1 (must be forced) - container c0ffee is using its referenced image", 1},
		{exited, id, false, "(must be forced) - image is being used by stopped container c0ffee", 1},
		{running, id, true, "(cannot be forced) - image is being used by running container c0ffee", 1},
		{running, "web:1", true, "", 1},
		{exited, id, true, "", 0},
	} {
		node.containers = []*standalonepb.Container{{Id: "c0ffee", ImageDigest: id, State: step.state}}
		_, err := s.Remove(t.Context(), step.name, step.force, noUsers)
		if (err == nil) != (step.want == "") || err != nil && !strings.Contains(err.Error(), step.want) || len(listed(t, s)) != step.left {
			t.Errorf("%+v: %v, and %q remain", step, err, listed(t, s))
		}
	}
}

func TestRemovalByDigestRemovesTheRepositorysTags(t *testing.T) {
	s := store(t, nil)
	id := importImage(t, s, "other:1")
	for _, tag := range []string{"web:1", "web:2", "web:3"} {
		must(0, images.Tag(t.Context(), s, id, tag))
	}
	for _, step := range []struct{ name, left string }{{"web:1", "other:1 web:2 web:3"}, {"web", "other:1"}, {"other", ""}} {
		_, err := s.Remove(t.Context(), step.name+"@"+id, false, noUsers)
		if left := strings.ReplaceAll(strings.Join(listed(t, s), " "), "docker.io/library/", ""); err != nil || left != step.left {
			t.Fatalf("%s: %v, and %q remain; want %q", step.name, err, left, step.left)
		}
	}
}

func TestRemoveSingleTagRejectsOnlyAnID(t *testing.T) {
	s := store(t, nil)
	id := importImage(t, s, "web:1")
	must(0, images.Tag(t.Context(), s, id, "web:2"))
	for _, ref := range []string{id, strings.TrimPrefix(id, "sha256:")[:12]} {
		if _, err := images.RemoveSingleTag(t.Context(), s, ref, noUsers); !errdefs.IsFailedPrecondition(err) || len(listed(t, s)) != 2 {
			t.Fatalf("%s: %v, and %q remain", ref, err, listed(t, s))
		}
	}
	if _, err := images.RemoveSingleTag(t.Context(), s, "web@"+id, noUsers); err != nil || len(listed(t, s)) != 0 {
		t.Errorf("by digest: %v, and %q remain", err, listed(t, s))
	}
}

// without removes the files with a suffix from an archive.
func without(archive []byte, suffix string) io.Reader {
	var b bytes.Buffer
	in, out := tar.NewReader(bytes.NewReader(archive)), tar.NewWriter(&b)
	for h, err := in.Next(); !errors.Is(err, io.EOF); h, err = in.Next() {
		if !strings.HasSuffix(must(h, err).Name, suffix) {
			must(0, out.WriteHeader(h))
			must(io.Copy(out, in))
		}
	}
	must(0, out.Close())
	return &b
}

func TestRestrictedCallerCannotReachOtherImages(t *testing.T) {
	s, secret, own := store(t, nil), sample(t), sample(t)
	inScope := func(ref string) bool { return strings.HasPrefix(ref, "docker.io/shop/") }
	ctx := images.WithAccess(t.Context(), images.Access{Read: inScope, Write: func(ref string) error {
		if !inScope(ref) {
			return errdefs.ErrPermissionDenied
		}
		return nil
	}})
	secretID := load(t, s, "billing/api:1", secret)
	must(s.Load(ctx, bytes.NewReader(archive(t, "shop/web:1", own)), quiet))
	firstLayer := func(img v1.Image) v1.Hash { return must(must(img.Layers())[0].Digest()) }

	// Build an archive whose image name is in the caller's scope, but whose manifest refers to another team's layer.
	var saved, thin bytes.Buffer
	must(0, images.Tag(t.Context(), s, secretID, "shop/stolen:1"))
	must(0, images.Save(t.Context(), s, []string{"shop/stolen:1"}, &saved))
	must(s.Remove(t.Context(), "shop/stolen:1", false, noUsers))
	must(s.Remove(t.Context(), "billing/api:1", false, noUsers))
	load(t, s, "billing/api:1", secret)
	must(0, thintar.Shrink(&thin, bytes.NewReader(saved.Bytes()), func(digest.Digest) bool { return true }))
	errorOf := func(_ any, err error) error { return err }
	for desc, tt := range map[string]struct{ got, want error }{
		"load another name":   {errorOf(s.Load(ctx, bytes.NewReader(archive(t, "billing/api:2", own)), quiet)), errdefs.ErrPermissionDenied},
		"load without a blob": {errorOf(s.Load(ctx, without(saved.Bytes(), firstLayer(secret).Hex), quiet)), errdefs.ErrInvalidArgument},
		"load a thin archive": {errorOf(s.Load(ctx, &thin, quiet)), errdefs.ErrInvalidArgument},
		"tag from an ID":      {images.Tag(ctx, s, secretID, "shop/stolen:1"), errdefs.ErrNotFound},
		"tag another name":    {images.Tag(ctx, s, "shop/web:1", "billing/api:1"), errdefs.ErrPermissionDenied},
		"inspect":             {errorOf(images.Inspect(ctx, s, secretID[7:19])), errdefs.ErrNotFound},
		"remove":              {errorOf(s.Remove(ctx, "billing/api:1", true, noUsers)), errdefs.ErrNotFound},
		"push":                {errorOf(images.Push(ctx, s, &controlpb.PushImageRequest{Image: "billing/api", AllTags: true}, quiet)), errdefs.ErrNotFound},
	} {
		if !errors.Is(tt.got, tt.want) {
			t.Errorf("%s: %v, want %v", desc, tt.got, tt.want)
		}
	}
	if records, _, err := s.List(ctx); err != nil || len(records) != 1 {
		t.Errorf("listed %v, %v", records, err)
	}
	requested := []string{firstLayer(own).String(), firstLayer(secret).String()}
	if found := must(images.FindBlobs(ctx, s, requested)); !slices.Equal(found, requested[:1]) {
		t.Errorf("found the blobs %v, want %v", found, requested[:1])
	}
	thin.Reset()
	must(0, thintar.Shrink(&thin, bytes.NewReader(archive(t, "shop/web:2", own)), func(digest.Digest) bool { return true }))
	if _, err := s.Load(ctx, &thin, quiet); err != nil {
		t.Errorf("load a thin archive of the caller's own layers: %v", err)
	}
}

// TestPlatformsAndAttestations moves an index with two platforms and an attestation manifest between nodes.
func TestPlatformsAndAttestations(t *testing.T) {
	ctx, s := t.Context(), store(t, nil)
	host, auth := startRegistry(t, sample(t)), login("ann", "secret")
	var index v1.ImageIndex = empty.Index
	for _, architecture := range []string{"s390x", "amd64"} {
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add: singleLayerImage(architecture, must(random.Layer(100, types.DockerLayer))), Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: architecture}},
		})
	}
	must(0, remote.WriteIndex(must(name.NewTag(host+"/both:1")), index, remote.WithAuth(&authn.Basic{Username: "ann", Password: "secret"})))
	id := must(images.PullPlatform(ctx, s, host+"/both:1", "linux/s390x", auth, quiet)).GetDigest()
	if img := must(images.Resolve(ctx, s, id, "")); img.Platform != "linux/s390x" {
		t.Errorf("resolved %+v", img)
	}
	if _, err := images.Resolve(ctx, s, id, "linux/amd64"); !errdefs.IsNotFound(err) {
		t.Errorf("a platform that was not pulled: %v", err)
	}
	if _, err := images.PullPlatform(ctx, s, host+"/both:1", "linux/riscv64", auth, quiet); !errdefs.IsNotFound(err) {
		t.Errorf("a platform that the image lacks: %v", err)
	}
	if img := must(s.Ensure(ctx, host+"/both:1@"+id, images.Source{}, auth, quiet)); img.Platform != "linux/amd64" {
		t.Errorf("a task got %+v", img)
	}
	must(0, images.Tag(ctx, s, id, host+"/copy:1"))
	if pushed := must(images.Push(ctx, s, &controlpb.PushImageRequest{Image: host + "/copy:1", RegistryAuth: auth}, quiet)); pushed[0].GetDigest() != id {
		t.Errorf("pushed %v, want the entire index %s", pushed, id)
	}

	const statement = `{"predicateType":"provenance"}`
	attested := mutate.AppendManifests(index, mutate.IndexAddendum{
		Add: must(mutate.Append(empty.Image, mutate.Addendum{
			Layer: static.NewLayer([]byte(statement), "application/vnd.in-toto+json"), Annotations: map[string]string{"in-toto.io/predicate-type": "provenance"},
		})),
		Descriptor: v1.Descriptor{
			Platform:    &v1.Platform{OS: "unknown", Architecture: "unknown"},
			Annotations: map[string]string{"vnd.docker.reference.digest": must(index.IndexManifest()).Manifests[1].Digest.String()},
		},
	})
	must(s.Load(ctx, layoutOf(t, attested, "attested:1"), quiet))
	var saved bytes.Buffer
	must(0, images.Save(ctx, s, []string{"attested:1"}, &saved))
	must(s.Remove(ctx, "attested:1", false, noUsers))
	must(s.Load(ctx, &saved, quiet))
	collect(t, s)
	var got []byte
	must(0, images.Attestations(ctx, s, &controlpb.ListAttestationsRequest{Image: "attested:1"}, func(_ ocispec.Descriptor, r io.Reader) (err error) {
		got, err = io.ReadAll(r)
		return err
	}))
	if string(got) != statement {
		t.Errorf("the statement is %q", got)
	}
}

// layoutOf returns an OCI layout with one named index.
func layoutOf(t *testing.T, index v1.ImageIndex, tag string) io.Reader {
	t.Helper()
	dir := t.TempDir()
	must(0, must(layout.Write(dir, empty.Index)).AppendIndex(index, layout.WithAnnotations(map[string]string{ocispec.AnnotationRefName: tag})))
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	must(0, errors.Join(w.AddFS(os.DirFS(dir)), w.Close()))
	return &b
}

func TestRemovedTagLeavesNoRepository(t *testing.T) {
	s := store(t, nil)
	load(t, s, "web:1", sample(t))
	must(0, images.Tag(t.Context(), s, "web:1", "copy:1"))
	must(s.Remove(t.Context(), "copy:1", false, noUsers))
	wantStored(t, s, "web:1")
}
