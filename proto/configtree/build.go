package configtree

import (
	"archive/tar"
	"bytes"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// File is a regular file for [Build].
type File struct {
	// Path is relative to the root. The path "." makes the file the whole tree.
	Path    string
	Mode    fs.FileMode
	Content []byte
}

// Build returns the tree that contains the files, with their own permissions. Directories have mode 0755. Without
// files, the tree is an empty directory. The result does not depend on the order of the files. Build returns an error if
// a path is invalid, is used twice, or is below another file.
func Build(files []File) ([]byte, error) {
	var entries []Entry
	added := make(map[string]bool)
	var addDirectory func(name string)
	addDirectory = func(name string) {
		if !added[name] {
			added[name] = true
			addDirectory(path.Dir(name))
			entries = append(entries, Entry{Path: name, Type: fs.ModeDir, Mode: new(fs.FileMode(0o755))})
		}
	}
	if len(files) != 1 || files[0].Path != "." {
		addDirectory(".")
	}
	for _, f := range slices.SortedFunc(slices.Values(files), func(a, b File) int { return strings.Compare(a.Path, b.Path) }) {
		if f.Path != "." {
			addDirectory(path.Dir(f.Path))
		}
		entries = append(entries, Entry{Path: f.Path, Content: f.Content, Mode: &f.Mode})
	}
	archive, err := Encode(entries)
	if err == nil {
		_, err = Parse(archive)
	}
	return archive, err
}

// Encode is the inverse of [Parse].
func Encode(entries []Entry) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, e := range entries {
		header := &tar.Header{Name: e.Path, Mode: 0o644}
		switch {
		case e.Mode != nil:
			header.Mode = ownMode | int64(e.Mode.Perm())
		case e.Executable:
			header.Mode = 0o755
		}
		switch {
		case e.Type.IsDir():
			header.Typeflag = tar.TypeDir
		case e.Type == fs.ModeSymlink:
			header.Typeflag, header.Linkname = tar.TypeSymlink, string(e.Content)
		default:
			header.Typeflag, header.Size = tar.TypeReg, int64(len(e.Content))
		}
		if err := w.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := w.Write(e.Content[:header.Size]); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return out.Bytes(), err
}
