package delta

import (
	"archive/tar"
	"bytes"
	"cmp"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"
)

// object identifies the content of a regular file. It survives changes and renames. Zero means no content.
type object int64

func (o object) name() string { return strconv.FormatInt(int64(o), 10) }

func (o object) in(dir string) string { return filepath.Join(dir, o.name()) }

// entry describes one name in the tree. A manifest consists of its version and of all entries, parents first.
type entry struct {
	*tar.Header
	object object
}

func (e entry) marshal() ([]byte, error) {
	var b bytes.Buffer
	out := encoder{w: &b}
	out.strings(e.Name, e.Linkname)
	out.ints(int64(e.Typeflag), e.Mode, int64(e.Uid), int64(e.Gid), e.Devmajor, e.Devminor)
	out.ints(e.ModTime.Unix(), int64(e.ModTime.Nanosecond()), e.Size, int64(e.object))
	for _, key := range slices.Sorted(maps.Keys(e.PAXRecords)) {
		out.strings(key, e.PAXRecords[key])
	}
	return b.Bytes(), out.err
}

// parseEntry does not validate names. Package archive does that when it creates the tree.
func parseEntry(raw []byte) (entry, error) {
	in := decoder{r: bytes.NewReader(raw)}
	e := entry{&tar.Header{
		Name: in.string(), Linkname: in.string(),
		Typeflag: byte(in.int()), Mode: in.int(), Uid: int(in.int()), Gid: int(in.int()), Devmajor: in.int(), Devminor: in.int(),
		ModTime: time.Unix(in.int(), in.int()), Size: in.int(), PAXRecords: make(map[string]string),
	}, object(in.int())}
	for in.more() {
		key := in.string()
		e.PAXRecords[key] = in.string()
	}
	return e, in.err
}

// manifestReader reads a stored manifest.
type manifestReader struct {
	*os.File
	in      *decoder
	version string // empty if the manifest is damaged
}

func openManifest(dir string) (*manifestReader, error) {
	f, err := os.Open(filepath.Join(dir, manifestFile))
	if err != nil {
		return nil, err
	}
	m := &manifestReader{File: f, in: newDecoder(f)}
	if version := m.in.string(); isVersion(version) {
		m.version = version
	}
	return m, nil
}

// next returns io.EOF after the last entry.
func (m *manifestReader) next() (entry, error) {
	if !m.in.more() {
		return entry{}, cmp.Or(m.in.err, io.EOF)
	}
	e, err := parseEntry(m.in.bytes())
	return e, cmp.Or(m.in.err, err)
}
