package migrate

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
)

// manifest maps each path in an archive to a digest of its content and attributes. It does not depend on the order of
// the entries, or on the representation of holes. Both vary between file systems.
type manifest map[string][sha256.Size]byte

// hashBlock is the unit in which content is hashed.
const hashBlock = 64 << 10

func readManifest(ctx context.Context, archive io.Reader) (manifest, error) {
	files, links := make(manifest), make(map[string][]string)
	in, buf := tar.NewReader(archive), make([]byte, hashBlock)
	for {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			files.addLinks(links)
			return files, nil
		}
		if err != nil {
			return nil, err
		}
		name := path.Clean(h.Name)
		if h.Typeflag == tar.TypeLink {
			first := path.Clean(h.Linkname)
			links[first] = append(links[first], name)
			continue
		}
		sum := sha256.New()
		writeAttributes(sum, h)
		if err := writeContent(ctx, sum, in, h.Size, buf); err != nil {
			return nil, err
		}
		files[name] = [sha256.Size]byte(sum.Sum(nil))
	}
}

// writeContent writes each block of a file with its offset. It omits blocks of zeros, because hashing the holes of a
// large sparse file can take hours. A hole yields zeros without any input, so only ctx can interrupt it.
func writeContent(ctx context.Context, w io.Writer, content io.Reader, size int64, buf []byte) error {
	for offset := int64(0); offset < size && ctx.Err() == nil; offset += hashBlock {
		block := buf[:min(hashBlock, size-offset)]
		if _, err := io.ReadFull(content, block); err != nil {
			return err
		}
		if bytes.Count(block, []byte{0}) < len(block) {
			fmt.Fprintf(w, "%d\n", offset)
			if _, err := w.Write(block); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

func writeAttributes(w io.Writer, h *tar.Header) {
	fmt.Fprintf(w, "%c %o %d:%d %d.%d %d %d:%d %q\n",
		h.Typeflag, h.Mode, h.Uid, h.Gid, h.ModTime.Unix(), h.ModTime.Nanosecond(), h.Size, h.Devmajor, h.Devminor, h.Linkname)
	for _, key := range slices.Sorted(maps.Keys(h.PAXRecords)) {
		if strings.HasPrefix(key, "SCHILY.xattr.") {
			fmt.Fprintf(w, "%q=%q\n", key, h.PAXRecords[key])
		}
	}
}

// addLinks gives all names of a file the same digest, which also covers those names. links maps the name that came
// first in the archive to the others.
func (m manifest) addLinks(links map[string][]string) {
	for first, names := range links {
		names = append(names, first)
		slices.Sort(names)
		sum := sha256.Sum256(fmt.Appendf(nil, "%x %q", m[first], names))
		for _, name := range names {
			m[name] = sum
		}
	}
}

// difference returns a path that differs, or that only one manifest has. It prefers the last path in name order,
// because a new file also changes its directory.
func (m manifest) difference(other manifest) (name string, differs bool) {
	for _, files := range []manifest{m, other} {
		for candidate := range files {
			if m[candidate] != other[candidate] {
				name, differs = max(name, candidate), true
			}
		}
	}
	return name, differs
}
