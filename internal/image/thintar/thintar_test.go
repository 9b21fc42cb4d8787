package thintar

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestRoundTrip(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	blob := func() string { return string(must(io.ReadAll(io.LimitReader(random, minOmitted)))) }
	oci, legacy, missing := blob(), blob(), blob()
	stored := map[digest.Digest]string{digest.FromString(oci): oci, digest.FromString(legacy): legacy}
	files := map[string]string{"blobs/sha256/" + digest.FromString(oci).Encoded(): oci, "a/layer.tar": legacy, "b/layer.tar": missing, "manifest.json": "[]"}
	var plain, zipped bytes.Buffer
	zip := gzip.NewWriter(&zipped)
	w := tar.NewWriter(io.MultiWriter(&plain, zip))
	for name, data := range files {
		must(0, writeEntry(w, &tar.Header{Name: name, Typeflag: tar.TypeReg, Size: int64(len(data))}, strings.NewReader(data)))
	}
	must(0, errors.Join(w.Close(), zip.Close()))

	for _, archive := range []*bytes.Buffer{&plain, &zipped} {
		var thin bytes.Buffer
		must(0, Shrink(&thin, archive, func(d digest.Digest) bool { return stored[d] != "" }))
		if thin.Len() >= 2*minOmitted {
			t.Errorf("%d bytes are sent, want only the missing blob", thin.Len())
		}
		var sent io.Reader = &thin
		if archive == &zipped {
			sent = must(gzip.NewReader(sent))
		}
		in := tar.NewReader(Expand(sent, func(d digest.Digest) (io.ReadCloser, int64, error) {
			return io.NopCloser(strings.NewReader(stored[d])), int64(len(stored[d])), nil
		}))
		got := make(map[string]string)
		for h, err := in.Next(); !errors.Is(err, io.EOF); h, err = in.Next() {
			got[must(h, err).Name] = string(must(io.ReadAll(in)))
		}
		if !maps.Equal(got, files) {
			t.Errorf("the expanded archive differs; it has %d files", len(got))
		}
	}
}

func TestOtherInputIsUnchanged(t *testing.T) {
	for _, input := range []string{"", "text", strings.Repeat("text", 1000)} {
		var thin bytes.Buffer
		must(0, Shrink(&thin, strings.NewReader(input), nil))
		if got := must(io.ReadAll(Expand(&thin, nil))); string(got) != input {
			t.Errorf("%.10q became %.10q", input, got)
		}
	}
}
