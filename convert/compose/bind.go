package compose

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"github.com/muster/muster/convert/compose/internal/hostpath"
	"github.com/muster/muster/convert/compose/internal/layout"
	"github.com/muster/muster/convert/compose/model"
	"github.com/muster/muster/convert/flags"
	projectvolume "github.com/muster/muster/internal/volume/project"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/stack"
)

// isRelativeBind reports whether a mount is a bind of a path relative to the compose file.
func isRelativeBind(mount value) bool {
	return mount.Get("type").Text() == "bind" && isRelative(mount.Get("source").Text())
}

func isRelative(source string) bool {
	return source != "" && !filepath.IsAbs(source) && source[0] != '/' && source[0] != '~'
}

// isProjectBind reports whether a mount is a relative bind, or another bind that is treated like one.
func (p *project) isProjectBind(mount value) bool {
	return isRelativeBind(mount) || p.decisionOf(mount).Action == hostpath.Convert
}

// sourceOfBind returns the source of a project bind in the form that is the same on every client.
func (p *project) sourceOfBind(bind value) string {
	written, s := bind.Get("source").Text(), p.absoluteOf(bind)
	switch {
	case s == nil:
		return written
	case strings.HasSuffix(written, "/"):
		return s.Name + "/"
	}
	return s.Name
}

// uploadWrites is what becomes of a container's writes to an upload.
type uploadWrites int

const (
	// noWrites is for a bind that the file declares read-only.
	noWrites uploadWrites = iota
	refusedWrites
	// refusedUntilUpgrade is for a cluster whose state format has no writable copies.
	refusedUntilUpgrade
	discardedWrites
)

// writeWarnings has the format of each warning, which takes a list of paths.
var writeWarnings = map[uploadWrites]string{
	refusedWrites: "the nodes get a read-only copy of %s; add :ro, or, to allow writes to a path, " +
		"list it in x-muster.data to keep them, or in x-muster.upload to discard them",
	refusedUntilUpgrade: `the nodes get a read-only copy of %s; add :ro, or, for a writable copy, upgrade all nodes, ` +
		`run "muster swarm upgrade --finalize", and deploy again`,
	discardedWrites: "each container gets its own copy of %s, and loses its writes when it restarts; " +
		"to keep them, list the path in x-muster.data; if the container does not write to it, add :ro",
}

// decideWrites allows the writes to an upload if losing them probably does no harm.
func decideWrites(p *project, bind value, upload layout.Upload) uploadWrites {
	switch {
	case mountPoint(bind).GetReadOnly():
		return noWrites
	case !upload.Listed && !upload.HasTemplate:
		return refusedWrites
	case p.deploy.Deployed(p.name).ReadOnlyUploads:
		return refusedUntilUpgrade
	}
	return discardedWrites
}

// warnOfUploads adds each warning once, with all of its paths.
func warnOfUploads(p *project) {
	for writes, binds := range p.uploadWarnings {
		var paths []string
		for _, v := range binds {
			paths = append(paths, projectvolume.Display(layout.Path(p.sourceOfBind(v))))
		}
		slices.Sort(paths)
		slices.MinFunc(binds, model.Value.Compare).Warnf(writeWarnings[writes], strings.Join(slices.Compact(paths), ", "))
	}
}

// copyBind converts a project bind to a config tree.
func copyBind(p *project, v value) *clusterpb.FileReference {
	source, target := p.sourceOfBind(v), v.Get("target")
	ref := &clusterpb.FileReference{Kind: file.Config, Name: treeName(p.name, source), Target: parse(target, flags.MountTarget, target.Text())}
	rejectOptions(v, "a copy of "+source, "bind", "volume", "tmpfs", "image", extension)
	if !p.mayRead(v, "use a config, a named volume, or an absolute path on the nodes") {
		return ref
	}
	upload, err := p.layout.Upload(layout.Path(source))
	switch {
	case errors.Is(err, layout.ErrUnlisted):
		v.Errorf("%s exists only on this computer: create it on the node, or list it in x-muster.upload to copy it at each deploy "+
			"and discard writes, or in x-muster.data to import it into a volume once", source)
		return ref
	case errors.Is(err, layout.ErrMissingFile) && p.decisionOf(v).Inferred:
		v.Errorf("the file %s exists neither on a node nor on this computer: create it on the node, or mount a file of the project, "+
			"such as ./%s; for a directory, write %[1]s/", source, path.Base(source))
		return ref
	case errors.Is(err, layout.ErrMissingFile):
		v.Errorf("the file %s does not exist: create it; for a directory, write %[1]s/", source)
		return ref
	case errors.Is(err, configtree.ErrTooLarge):
		v.Errorf("%s cannot be copied to the nodes: %v; build it into the image, or list it in x-muster.data to import it into a volume once", source, err)
		return ref
	case err != nil:
		v.Errorf("%s cannot be copied to the nodes: %v", source, err)
		return ref
	}
	if p.trees[ref.GetName()] == nil {
		checkConfidential(p, v, source, upload.Excluded)
		p.declarations["config "+ref.GetName()] = v
		p.trees[ref.GetName()] = &clusterpb.DeclaredFile{
			Spec:    &clusterpb.FileSpec{Kind: file.Config, Name: ref.GetName(), Labels: map[string]string{stack.Label: p.name}, Tree: true},
			Content: upload.Tree,
		}
	}
	writes := decideWrites(p, v, upload)
	ref.Writable = writes == discardedWrites
	reportUpload(p, v, upload, writes)
	return ref
}

// reportUpload reports the most important way in which a copy differs from the bind mount that the file specifies. It
// always reports lost writes, because the application gets no error for them.
func reportUpload(p *project, v value, upload layout.Upload, writes uploadWrites) {
	if upload.Database != "" && writes != noWrites {
		v.Errorf("%s contains the database file %s, but writes to its copies on the nodes are not kept; add :ro, or list the database's directory in x-muster.data",
			p.sourceOfBind(v), upload.Database)
		return
	}
	hasWarned := warnOfContent(p, v, upload)
	isOnlyDifference := writes != noWrites && !hasWarned
	if writes == discardedWrites || isOnlyDifference {
		p.uploadWarnings[writes] = append(p.uploadWarnings[writes], v)
	}
}

// warnOfContent warns if a copy may not have the content that the user expects, and reports whether it did so.
func warnOfContent(p *project, v value, upload layout.Upload) bool {
	source := p.sourceOfBind(v)
	hidden := p.layout.Hides(layout.Path(source))
	switch {
	case upload.Kept:
		v.Warnf("%s is missing or empty on this computer, so the stack keeps its deployed copy", source)
	case upload.Missing && len(upload.Excluded) == 0 && p.absoluteOf(v) != nil:
		v.Warnf("%s is missing, so an empty directory is mounted; to use a host path, create it on the node, and deploy again", source)
	case upload.Missing && len(upload.Excluded) == 0:
		v.Warnf("%s does not exist, so an empty directory is mounted", source)
	case hidden != nil:
		v.Warnf("%s is copied to the nodes, and hides any version in volume %s; to mount that version, list the path in x-muster.data", source, hidden.Name)
	default:
		return false
	}
	return true
}

// checkConfidential reports confidential files in the source of a project bind. The source is stored as a
// config, which is not protected like a secret.
func checkConfidential(p *project, v value, source string, excluded []string) {
	root := p.Abs(source)
	for _, secret := range p.Root().Get("secrets").Entries() {
		content, err := os.Stat(p.Abs(secret.Get("file").Text()))
		isContent := func(info fs.FileInfo) bool { return os.SameFile(info, content) }
		if secret.Has("file") && err == nil && findInTree(root, excluded, isContent) != "" {
			v.Errorf("%s contains the file of secret %s, which would be stored as a readable config; move that file elsewhere", source, secret.Key())
		}
	}
	isPrivate := func(info fs.FileInfo) bool {
		return info.Name() == ".env" || info.Name() == ".git" || info.Mode().IsRegular() && info.Mode().Perm()&0o044 == 0
	}
	if name := findInTree(root, excluded, isPrivate); name != "" {
		v.Warnf("%s looks private, but any user who can inspect configs can read its copy; pass it as a secret, or move it", filepath.Join(source, name))
	}
}

// findInTree returns the relative path of the first match in a tree, or "". Apart from the excluded paths, the tree has
// already been packed, so it is small and readable.
func findInTree(root string, excluded []string, matches func(info fs.FileInfo) bool) (found string) {
	root, _ = filepath.EvalSymlinks(root)
	_ = filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		name, _ := filepath.Rel(root, path)
		isExcluded := slices.Contains(excluded, filepath.ToSlash(name))
		if isExcluded && info != nil && info.IsDir() {
			return filepath.SkipDir
		}
		if err == nil && found == "" && !isExcluded && matches(info) {
			found = name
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
