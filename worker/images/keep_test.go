package images_test

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	v1 "github.com/google/go-containerregistry/pkg/v1"

	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/worker/images"
)

func load(t *testing.T, s *images.Store, name string, img v1.Image) (dgst string) {
	t.Helper()
	loaded, err := s.Load(t.Context(), bytes.NewReader(archive(t, name, img)), quiet)
	if err != nil {
		t.Fatal(err)
	}
	return loaded[0].GetDigest()
}

// collect makes containerd garbage collect unreferenced content.
func collect(t *testing.T, s *images.Store) {
	t.Helper()
	load(t, s, "other:1", sample(t))
	if _, err := s.Remove(t.Context(), "other:1", false, noUsers); err != nil {
		t.Fatal(err)
	}
}

// TestMovedTagKeepsContentWithoutDigestRecord covers release c45c217, which stored only the tag.
func TestMovedTagKeepsContentWithoutDigestRecord(t *testing.T) {
	var cfg images.Config
	s := store(t, func(c *images.Config) { cfg = *c })
	first := load(t, s, "web:1", sample(t))
	if err := cfg.Client.ImageService().Delete(namespaces.WithNamespace(t.Context(), cfg.Namespace), "docker.io/library/web@"+first); err != nil {
		t.Fatal(err)
	}
	load(t, s, "web:1", sample(t))
	wantStored(t, s, "web:1", "web@"+first)
}

// TestMovedTagKeepsContent checks that a tag's previous content is kept, because a service may roll
// back to it.
func TestMovedTagKeepsContent(t *testing.T) {
	var cfg images.Config
	s := store(t, func(c *images.Config) { cfg = *c })
	first := load(t, s, "web:1", sample(t))
	second := load(t, s, "web:1", sample(t))
	collect(t, s)
	restarted := images.New(cfg) // no in-memory state
	for _, dgst := range []string{first, second} {
		img, err := restarted.Ensure(t.Context(), "web:1@"+dgst, images.Source{}, "", quiet)
		if err != nil || img.Digest.String() != dgst || img.Name != "docker.io/library/web@"+dgst {
			t.Errorf("Ensure = %+v, %v", img, err)
		}
	}
	if img, err := restarted.Ensure(t.Context(), "web:1", images.Source{}, "", quiet); err != nil || img.Digest.String() != second {
		t.Errorf("web:1 is %+v, %v, want the last one", img, err)
	}
	wantStored(t, s, "web:1", "web@"+first)

	t.Run("remove the tag's previous content", func(t *testing.T) {
		if removed, err := s.Remove(t.Context(), "web@"+first, false, noUsers); err != nil || len(removed.GetUntagged()) != 1 {
			t.Errorf("Remove = %v, %v", removed, err)
		}
		wantStored(t, s, "web:1")
	})
	t.Run("content is removed with its last tag", func(t *testing.T) {
		if removed, err := s.Remove(t.Context(), "web:1", false, noUsers); err != nil || len(removed.GetUntagged()) != 1 {
			t.Errorf("Remove = %v, %v", removed, err)
		}
		wantStored(t, s)
	})
}

// noUsers reports that no service uses the image.
func noUsers(context.Context, *dispatchpb.FindImageUsersRequest) (*dispatchpb.FindImageUsersResponse, error) {
	return nil, nil
}

// TestRemoveRejectsImageNeededByCluster checks that Remove queries the managers first. This node may have
// the only copy of an image that a service uses or may roll back to.
func TestRemoveRejectsImageNeededByCluster(t *testing.T) {
	const forced = "; --force removes it from this node anyway"
	tests := map[string]struct {
		resp *dispatchpb.FindImageUsersResponse
		err  error
		want string
	}{
		"one service":               {&dispatchpb.FindImageUsersResponse{Services: []string{"a"}}, nil, `conflict: image "web:1" is used by service a` + forced},
		"services":                  {&dispatchpb.FindImageUsersResponse{Services: []string{"a", "b"}, More: 3}, nil, `conflict: image "web:1" is used by services a, b (and 3 more)` + forced},
		"replica of a loaded image": {&dispatchpb.FindImageUsersResponse{Elsewhere: true}, nil, `conflict: image "web:1" is a replica of an image loaded on another node, kept in case that node is lost` + forced},
		"managers unavailable":      {nil, errdefs.ErrUnavailable, `image "web:1": cannot check with a manager whether a service needs it` + forced},
	}
	s := store(t, nil)
	dgst := load(t, s, "web:1", sample(t))
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			findUsers := func(_ context.Context, r *dispatchpb.FindImageUsersRequest) (*dispatchpb.FindImageUsersResponse, error) {
				if !slices.Equal(r.GetNames(), []string{"docker.io/library/web:1"}) || r.GetDigest() != dgst {
					t.Errorf("unexpected image users request %v", r)
				}
				return tt.resp, tt.err
			}
			if _, err := s.Remove(t.Context(), "web:1", false, findUsers); err == nil || !strings.HasPrefix(err.Error(), tt.want) || errdefs.IsUnavailable(err) != (tt.err != nil) {
				t.Errorf("Remove = %v, want %s", err, tt.want)
			}
			wantStored(t, s, "web:1")
		})
	}
	t.Run("force skips the manager query", func(t *testing.T) {
		resp, err := s.Remove(t.Context(), "web:1", true, nil)
		if err != nil || !slices.Equal(resp.GetDeleted(), []string{dgst}) {
			t.Errorf("Remove = %v, %v", resp, err)
		}
		wantStored(t, s)
	})
}

// TestRemoveOneOfTwoTags removes one of an image's two tags. The query to the managers must name only that tag, and the
// content must stay.
func TestRemoveOneOfTwoTags(t *testing.T) {
	s, img := store(t, nil), sample(t)
	dgst := load(t, s, "web:1", img)
	load(t, s, "web:2", img)
	named := func(_ context.Context, r *dispatchpb.FindImageUsersRequest) (*dispatchpb.FindImageUsersResponse, error) {
		if r.GetDigest() != "" {
			t.Errorf("the image users request names a digest that is not being deleted: %v", r)
		}
		if slices.Contains(r.GetNames(), "docker.io/library/web:1") {
			return &dispatchpb.FindImageUsersResponse{Services: []string{"a"}}, nil
		}
		return nil, nil
	}
	if _, err := s.Remove(t.Context(), "web:1", false, named); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("Remove of the tag that a spec names = %v", err)
	}
	if resp, err := s.Remove(t.Context(), "web:2", false, named); err != nil || len(resp.GetUntagged()) != 1 || len(resp.GetDeleted()) != 0 {
		t.Errorf("Remove of the other tag = %v, %v", resp, err)
	}
	wantStored(t, s, "web:1")
	if resp, err := s.Remove(t.Context(), "web:1", false, noUsers); err != nil || !slices.Equal(resp.GetDeleted(), []string{dgst}) {
		t.Errorf("Remove of the last tag = %v, %v", resp, err)
	}
}

// wantStored checks the node's images by their short names.
func wantStored(t *testing.T, s *images.Store, want ...string) {
	t.Helper()
	stored, err := s.Held(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, i := range stored {
		got = append(got, strings.TrimPrefix(i.GetName(), "docker.io/library/"))
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the node has %q, want %q", got, want)
	}
}

// TestCopyOfALoadedImage copies a loaded image to another node. The copy is marked as loaded there too, but does not
// count as tagged by a user of that node.
func TestCopyOfALoadedImage(t *testing.T) {
	from := store(t, nil)
	first, second := load(t, from, "web:1", sample(t)), load(t, from, "web:1", sample(t))
	client := dial(t, from)
	s := store(t, func(c *images.Config) { c.Fetcher = peerFetcher(client) })
	for _, dgst := range []string{second, first} {
		source := images.Source{Digest: digestOf(dgst), Addrs: []string{"a:1"}, Loaded: true}
		if _, err := s.Ensure(t.Context(), "web:1@"+dgst, source, "", quiet); err != nil {
			t.Fatal(err)
		}
	}
	stored, err := s.Held(t.Context())
	if err != nil || len(stored) != 2 {
		t.Fatalf("Held = %v, %v", stored, err)
	}
	for _, i := range stored {
		if !i.GetLoaded() || i.GetTaggedAt() != 0 {
			t.Errorf("%v, want a copy of the loaded image", i)
		}
	}
}

// TestAuthorOfACopy checks that a copy's tag has an author, unless the leader has confirmed that an admin chose it.
func TestAuthorOfACopy(t *testing.T) {
	const web = "docker.io/library/web:1"
	from := store(t, nil)
	client := dial(t, from)
	s := store(t, func(c *images.Config) { c.Fetcher = peerFetcher(client) })
	// Each row moves the same tag, so a confirmation must not outlast its image.
	for _, tt := range []struct{ adminTag, want string }{
		{web, ""},
		{"", "another node"},
		{"docker.io/library/db:1", "another node"},
	} {
		dgst := load(t, from, "web:1", sample(t))
		source := images.SourceOf(&dispatchpb.ImageSource{Digest: dgst, Addrs: []string{"a:1"}, Loaded: true, AdminTag: tt.adminTag})
		if _, err := s.Ensure(t.Context(), "web:1@"+dgst, source, "", quiet); err != nil {
			t.Fatal(err)
		}
		img, err := images.Resolve(t.Context(), s, "web:1", "")
		if err != nil {
			t.Fatal(err)
		}
		if img.Author != tt.want {
			t.Errorf("with the admin tag %q, the author is %q, want %q", tt.adminTag, img.Author, tt.want)
		}
	}
}

// TestFetchCopiesAndDropUnneededImages checks that a node fetches its assigned images, and drops unneeded images unless
// they were tagged locally.
func TestFetchCopiesAndDropUnneededImages(t *testing.T) {
	from := store(t, nil)
	dgst := load(t, from, "web:1", sample(t))
	client := dial(t, from)
	s := store(t, func(c *images.Config) { c.Fetcher = peerFetcher(client) })
	ours := load(t, s, "ours:1", sample(t))
	imageStore := images.ShelfOf(s)
	source := images.Source{Digest: digestOf(dgst), Addrs: []string{"a:1"}, Loaded: true}
	if err := imageStore.Copy(t.Context(), "web:1@"+dgst, source); err != nil {
		t.Fatal(err)
	}
	wantStored(t, s, "ours:1", "web:1")
	spare, err := imageStore.Spare(t.Context())
	if err != nil || len(spare) != 1 || spare[0].String() != dgst {
		t.Errorf("Spare = %v, %v, want the copy", spare, err)
	}
	if err := imageStore.Discard(t.Context(), digestOf(ours)); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("Discard of a locally loaded image = %v", err)
	}
	if err := imageStore.Discard(t.Context(), digestOf(dgst)); err != nil {
		t.Error(err)
	}
	wantStored(t, s, "ours:1")
	if err := imageStore.Copy(t.Context(), "web:1", source); !errdefs.IsInvalidArgument(err) {
		t.Errorf("Copy without a digest = %v", err)
	}
}
