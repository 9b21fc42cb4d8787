package containerd_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/muster/muster/worker/executor/containerd"
)

// After a power cut, a file that was not synced can have its size, but only zeros.
func TestZerosInUnsyncedFiles(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	layer := bytes.Repeat([]byte("layer"), 1000)
	desc := ocispec.Descriptor{Digest: digest.FromBytes(layer), Size: int64(len(layer))}
	ctx, _, err := n.client.WithLease(namespaces.WithNamespace(t.Context(), containerd.Namespace)) // an interrupted pull keeps its lease
	check(err)
	partial, err := content.OpenWriter(ctx, n.client.ContentStore(), content.WithRef("layer"), content.WithDescriptor(desc))
	check(err)
	_, err = partial.Write(make([]byte, len(layer)/2))
	check(errors.Join(err, partial.Close()))

	server, err := n.client.Server(ctx)
	check(err)
	uuidFile, err := os.OpenFile(filepath.Join(n.dir, "containerd/root/io.containerd.grpc.v1.introspection/uuid"), os.O_WRONLY, 0)
	check(err)
	_, err = uuidFile.Write(make([]byte, len(server.UUID)))
	check(errors.Join(err, uuidFile.Close()))

	old := n.managed.Pid()
	check(syscall.Kill(old, syscall.SIGKILL))
	n.awaitNewContainerd(t, old)

	if err := content.WriteBlob(ctx, n.client.ContentStore(), "layer", bytes.NewReader(layer), desc); err != nil {
		t.Errorf("store the layer again: %v", err)
	}
	if _, err := n.client.Server(ctx); err != nil {
		t.Errorf("read containerd's ID, as the builder does: %v", err)
	}
	if got := n.output(t, task(box, "echo intact")); got != "intact\n" {
		t.Errorf("a container of an earlier image printed %q", got)
	}
}
