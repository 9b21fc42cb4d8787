package compose

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/stack"
)

const bindRemedy = "use a named volume for data, or --bind host to mount this path from each node"

// isRelativeBind reports whether a mount is a bind of a path relative to the compose file.
func isRelativeBind(mount value) bool {
	source := mount.Get("source").Text()
	return mount.Get("type").Text() == "bind" && source != "" && !filepath.IsAbs(source) && source[0] != '/' && source[0] != '~'
}

// copyBind converts a relative bind to a config tree. The copies on the nodes are read-only,
// because writes to them would be lost. A bind that is clearly meant for data is rejected.
func copyBind(p *project, v value) *clusterpb.FileReference {
	source, target, readOnly := v.Get("source").Text(), v.Get("target"), v.Get("read_only")
	ref := &clusterpb.FileReference{Kind: file.Config, Name: treeName(p.name, source), Target: parse(target, flags.MountTarget, target.Text())}
	rejectOptions(v, "a copy of "+source, "bind", "volume", "tmpfs", "image", extension)
	if !p.mayRead(v, "use a config, a named volume, or an absolute path on the nodes") {
		return ref
	}
	if p.trees[ref.GetName()] == nil {
		content, err := configtree.Pack(p.Abs(source))
		if err != nil {
			v.Errorf("%s cannot be copied to the nodes: %v; %s", source, err, bindRemedy)
			return ref
		}
		checkConfidential(p, v, source)
		p.declarations["config "+ref.GetName()] = v
		p.trees[ref.GetName()] = &clusterpb.DeclaredFile{
			Spec:    &clusterpb.FileSpec{Kind: file.Config, Name: ref.GetName(), Labels: map[string]string{stack.Label: p.name}, Tree: true},
			Content: content,
		}
	}
	switch {
	case get(readOnly, flags.Bool):
	case readOnly.IsSet() || strings.Contains(v.Written(), ":rw"):
		v.Errorf("%s is declared writable, but its copies on the nodes are read-only; %s", source, bindRemedy)
	case isPlaceholder(p.Abs(source)) || looksLikeData(p.Abs(source), ref.GetTarget()):
		v.Errorf("%s looks like a data directory, but its copies on the nodes are read-only; add :ro, %s", source, bindRemedy)
	default:
		v.Warnf("%s is copied to the nodes and mounted read-only; add :ro, or use a named volume if it is written to", source)
	}
	return ref
}

// isPlaceholder reports whether path is an empty file, or a directory with nothing but
// hidden files such as .gitkeep.
func isPlaceholder(path string) bool {
	if entries, err := os.ReadDir(path); err == nil {
		return !slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !strings.HasPrefix(e.Name(), ".") })
	}
	info, err := os.Stat(path)
	return err == nil && info.Size() == 0
}

// looksLikeData reports whether target is a common data directory or path contains a database.
func looksLikeData(path, target string) bool {
	isDatabase := func(info fs.FileInfo) bool {
		return slices.Contains([]string{".db", ".sqlite", ".sqlite3"}, filepath.Ext(info.Name()))
	}
	return target == "/data" || strings.HasPrefix(target, "/var/lib/") || findInTree(path, isDatabase) != ""
}

// checkConfidential reports confidential files in the source of a relative bind. The source is stored as a
// config, which is not protected like a secret.
func checkConfidential(p *project, v value, source string) {
	root := p.Abs(source)
	for _, secret := range p.Root().Get("secrets").Entries() {
		content, err := os.Stat(p.Abs(secret.Get("file").Text()))
		isContent := func(info fs.FileInfo) bool { return os.SameFile(info, content) }
		if secret.Has("file") && err == nil && findInTree(root, isContent) != "" {
			v.Errorf("%s contains the file of secret %s, which would be stored as a readable config; move that file elsewhere", source, secret.Key())
		}
	}
	isPrivate := func(info fs.FileInfo) bool {
		return info.Name() == ".env" || info.Name() == ".git" || info.Mode().IsRegular() && info.Mode().Perm()&0o044 == 0
	}
	if name := findInTree(root, isPrivate); name != "" {
		v.Warnf("%s looks private, but any user who can inspect configs can read its copy; pass it as a secret, or move it", filepath.Join(source, name))
	}
}

// findInTree returns the relative path of the first match in a tree, or "". The tree has already
// been packed, so it is small and readable.
func findInTree(root string, matches func(info fs.FileInfo) bool) (found string) {
	root, _ = filepath.EvalSymlinks(root)
	_ = filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if err == nil && found == "" && matches(info) {
			found, err = filepath.Rel(root, path)
		}
		return err
	})
	return found
}

// treeName returns the config name for a relative path, at most 64 bytes long. The name does not depend on the
// content, so a content change becomes a new revision of the same config. The name is also independent of the
// directory in which the project is checked out.
func treeName(stackName, source string) string {
	source = filepath.ToSlash(filepath.Clean(source))
	sum := sha256.Sum256([]byte(stackName + "/" + source))
	return fmt.Sprintf("%.55s-%x", stackName+"_"+slug(source), sum[:4])
}

// slug reduces s to the characters that are valid in names and keys.
func slug(s string) string {
	parts := strings.FieldsFunc(s, func(r rune) bool {
		return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.", r)
	})
	return strings.TrimLeft(strings.Join(parts, "-"), "-.")
}
