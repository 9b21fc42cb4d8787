package images_test

import (
	"bytes"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/worker/images"
)

func TestArchivesKeepDigestAndTag(t *testing.T) {
	ctx, source, target := t.Context(), store(t, nil), store(t, nil)
	names, err := source.Load(ctx, bytes.NewReader(archive(t, "web:1", sample(t))), quiet)
	if err != nil {
		t.Fatal(err)
	}
	other := load(t, source, "web:1", sample(t))
	var tar bytes.Buffer
	if err := (images.Archives{Store: source}).Export(ctx, names, &tar); err != nil {
		t.Fatal(err)
	}
	wrong := []*clusterpb.NodeImage{{Name: "web:1", Digest: other}}
	if err := (images.Archives{Store: target}).Import(ctx, wrong, bytes.NewReader(tar.Bytes())); !errdefs.IsDataLoss(err) {
		t.Errorf("the import of another digest returned %v", err)
	}
	// The source has a newer tag, which must stay.
	for s, want := range map[*images.Store]string{target: names[0].GetDigest(), source: other} {
		if err := (images.Archives{Store: s}).Import(ctx, names, bytes.NewReader(tar.Bytes())); err != nil {
			t.Fatal(err)
		}
		collect(t, s)
		if img, err := s.Ensure(ctx, "web:1", images.Source{Pull: clusterpb.ContainerSpec_PULL_NEVER}, "", quiet); err != nil || img.Digest.String() != want {
			t.Errorf("web:1 is %+v, %v, want %s", img, err, want)
		}
	}
	if got, err := target.Held(ctx); err != nil || len(got) != 1 || !proto.Equal(got[0], names[0]) {
		t.Errorf("the node reports %v, %v, want %v", got, err, names)
	}
}
