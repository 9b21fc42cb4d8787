package migrate

import (
	"archive/tar"
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"
)

// manifestWith returns the manifest of an archive with two hard links and a symbolic link, after a change. Each file
// consists of the byte fill.
func manifestWith(t *testing.T, fill string, change func([]tar.Header) []tar.Header) manifest {
	t.Helper()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, h := range change([]tar.Header{
		{Name: "a", Size: 1, ModTime: time.Unix(1, 0)},
		{Name: "b", Typeflag: tar.TypeLink, Linkname: "a"},
		{Name: "c", Typeflag: tar.TypeSymlink, Linkname: "a"},
	}) {
		h.Format = tar.FormatPAX
		if err := w.WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write([]byte(strings.Repeat(fill, int(h.Size)))); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	m, err := readManifest(t.Context(), &archive)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestManifestDetectsChanges(t *testing.T) {
	original := manifestWith(t, "x", slices.Clone)
	for name, change := range map[string]func([]tar.Header){
		"owner":       func(h []tar.Header) { h[0].Uid = 1 },
		"group":       func(h []tar.Header) { h[0].Gid = 1 },
		"mode":        func(h []tar.Header) { h[0].Mode = 0o4000 },
		"time":        func(h []tar.Header) { h[0].ModTime = time.Unix(1, 1) },
		"attribute":   func(h []tar.Header) { h[0].PAXRecords = map[string]string{"SCHILY.xattr.user.a": "1"} },
		"broken link": func(h []tar.Header) { h[1] = h[0]; h[1].Name = "b" },
		"link target": func(h []tar.Header) { h[2].Linkname = "b" },
		"name":        func(h []tar.Header) { h[2].Name = "d" },
	} {
		changed := manifestWith(t, "x", func(h []tar.Header) []tar.Header { change(h); return h })
		if _, differs := original.difference(changed); !differs {
			t.Errorf("%s: no difference", name)
		}
	}
	if _, differs := original.difference(manifestWith(t, "y", slices.Clone)); !differs {
		t.Error("content: no difference")
	}
	fewer := manifestWith(t, "x", func(h []tar.Header) []tar.Header { return h[:2] })
	if name, _ := fewer.difference(original); name != "c" {
		t.Errorf("additional file: got %q", name)
	}
}

// TestManifestIgnoresOrder: on another file system, the other name of a hard link may come first.
func TestManifestIgnoresOrder(t *testing.T) {
	reordered := manifestWith(t, "x", func(h []tar.Header) []tar.Header {
		h[0].Name, h[1].Name, h[1].Linkname = "b", "a", "b"
		return []tar.Header{h[2], h[0], h[1]}
	})
	if name, differs := manifestWith(t, "x", slices.Clone).difference(reordered); differs {
		t.Errorf("%s differs", name)
	}
}

func TestZerosAreNotHashed(t *testing.T) {
	hashed := func(dataAt int) string {
		content, out := make([]byte, 10*hashBlock+1), new(strings.Builder)
		content[dataAt] = 1
		if err := writeContent(t.Context(), out, bytes.NewReader(content), int64(len(content)), make([]byte, hashBlock)); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	if got := len(hashed(0)); got >= 2*hashBlock {
		t.Errorf("%d bytes were hashed for one block of data", got)
	}
	if hashed(0) == hashed(hashBlock) || hashed(10*hashBlock) == "" {
		t.Error("the position of the data is not covered")
	}
}
