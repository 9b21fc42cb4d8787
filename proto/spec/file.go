package spec

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/template"
)

const (
	maxFileName = 64   // as in Docker
	maxFiles    = 128  // per container; each is a mount
	maxPath     = 4095 // Linux limit, without the NUL
)

// maxGeneratedFile limits the size of a secret or config that the Kubernetes API generates. It leaves room for the 1
// MiB of data that Kubernetes allows, plus the headers of an archive.
const maxGeneratedFile = 1280 << 10

// fileName matches valid names of secrets and configs.
var fileName = lazyregexp.New(`^[a-zA-Z0-9]([-_.a-zA-Z0-9]*[a-zA-Z0-9])?$`)

const fileNameRule = "1 to 64 letters, digits, hyphens, underscores and dots, starting and ending with a letter or digit"

func validateFileName(f interface {
	GetKind() clusterpb.FileKind
	GetName() string
},
) error {
	if f.GetKind() == clusterpb.FileKind_FILE_KIND_UNSPECIFIED {
		return invalid("file %s has no kind: use secret or config", text.Quote(f.GetName()))
	}
	return validatePattern(file.Word(f.GetKind())+" name", fileName, maxFileName, fileNameRule, f.GetName())
}

// ValidateFile rejects an invalid secret or config. The error names the value and the allowed
// values. It never quotes the content, except for the invalid part of a template.
func ValidateFile(f *clusterpb.FileSpec, content []byte) error {
	if err := validateFileName(f); err != nil {
		return err
	}
	if err := validateStrings(f); err != nil {
		return err
	}
	if err := validateLabels(file.Word(f.GetKind()), f.GetLabels()); err != nil {
		return err
	}
	most, generated := file.MaxSize(f.GetKind()), kubename.Owner(f.GetLabels()) != ""
	if generated {
		most = maxGeneratedFile
	}
	switch {
	case f.GetLive() != nil && !generated:
		return invalid("%s cannot be live: only the files of Kubernetes pods can", file.Name(f))
	case f.GetTree() && f.GetDriver() != "":
		return invalid("%s is a tree: it cannot have a driver", file.Name(f))
	case f.GetDriver() != "":
		return validateDriver(f, content)
	case len(content) == 0 && !generated:
		return invalid("%s is empty: content is required", file.Name(f))
	case len(content) > most:
		return invalid("%s is too large: at most %d KiB are allowed", file.Name(f), most>>10)
	case f.GetTree():
		if _, err := configtree.Parse(content); err != nil {
			return invalid("%s is a tree, which \"muster stack deploy\" creates from a bind mount: %v", file.Name(f), err)
		}
	}
	if !f.GetTemplate() {
		return nil
	}
	_, err := mapContent(content, f.GetTree(), func(s string) (string, error) {
		return s, template.Check(s, slices.Collect(maps.Keys(fileCalls(nil, nil)))...)
	})
	if err != nil {
		return fmt.Errorf("%s: %w", file.Name(f), err)
	}
	return nil
}

// mapContent applies f to the content of a secret or config. If the content is a directory tree (package configtree),
// mapContent applies f to each regular file.
func mapContent(content []byte, tree bool, f func(string) (string, error)) ([]byte, error) {
	if !tree {
		mapped, err := f(string(content))
		return []byte(mapped), err
	}
	entries, err := configtree.Parse(content)
	if err != nil {
		return nil, err
	}
	for i, e := range entries {
		if !e.Type.IsRegular() {
			continue
		}
		if entries[i].Content, err = mapContent(e.Content, false, f); err != nil {
			return nil, err
		}
	}
	return configtree.Encode(entries)
}

func validateDriver(f *clusterpb.FileSpec, content []byte) error {
	switch {
	case f.GetKind() != file.Secret:
		return invalid("%s has driver %s: only secrets can have one", file.Name(f), text.Quote(f.GetDriver()))
	case len(content) > 0:
		return invalid("%s gets its content from driver %s: content cannot be specified", file.Name(f), f.GetDriver())
	}
	return validatePattern("driver name", fileName, maxFileName, fileNameRule, f.GetDriver())
}

// validateFiles validates a container's secret and config references and their targets.
func validateFiles(list []*clusterpb.FileReference) error {
	if len(list) > maxFiles {
		return invalid("%d secrets and configs: a container can have at most %d", len(list), maxFiles)
	}
	for i, ref := range list {
		if err := validateFileName(ref); err != nil {
			return err
		}
		name, at := file.Name(ref), file.Path(ref)
		if err := validateWritable(ref); err != nil {
			return err
		}
		if ref.GetEnv() {
			if ref.GetTarget() != "" || ref.Mode != nil || max(ref.GetUid(), ref.GetGid()) > 0 {
				return invalid("%s is read as environment variables: it has no target, owner or mode", name)
			}
			continue
		}
		if t := ref.GetTarget(); t != "" && !isFilePath(t) || len(at) > maxPath {
			return invalid("%s: target %s: use the path of a file, without \"..\"", name, text.Quote(t))
		}
		if within(at, "/proc") || within(at, "/sys") {
			return invalid("%s: target %s: cannot mount inside a kernel file system", name, at)
		}
		if mode := file.Mode(ref); mode > 0o777 {
			return invalid("%s: mode %#o: use 0 to 0777%s", name, mode, decimalModeHint(uint64(mode)))
		}
		if max(ref.GetUid(), ref.GetGid()) == math.MaxUint32 { // the kernel treats this ID as "no change"
			return invalid("%s: owner %d:%d: use numbers up to %d", name, ref.GetUid(), ref.GetGid(), uint32(math.MaxUint32-1))
		}
		for _, other := range list[:i] {
			if otherPath := file.Path(other); conceals(other, at) {
				return invalid("%s and %s: %s and %s overlap: neither may be at or inside the other", file.Name(other), name, otherPath, at)
			}
		}
	}
	return nil
}

func validateWritable(ref *clusterpb.FileReference) error {
	switch {
	case !ref.GetWritable():
	case ref.GetKind() != file.Config || ref.GetEnv():
		return invalid("%s cannot be writable: only a mounted config tree can", file.Name(ref))
	case max(ref.GetUid(), ref.GetGid()) > 0:
		return invalid("%s is writable, so it belongs to the container's user: remove its uid and gid", file.Name(ref))
	}
	return nil
}

// decimalModeHint explains a mode whose decimal digits are a valid octal mode. JSON and HCL have no octal numbers, so
// clients send 600 for 0600.
func decimalModeHint(mode uint64) string {
	meant, err := strconv.ParseUint(strconv.FormatUint(mode, 10), 8, 32)
	if err != nil || meant > 0o777 {
		return ""
	}
	return fmt.Sprintf("; the number %d is decimal: for %#o, send %[2]d", mode, meant)
}

// conceals reports whether the target of a secret or config makes it impossible to mount anything else at the given
// path. A path below the target is allowed here, because the content may be a tree that contains the mount point.
// The spec does not show whether the content is a tree, so the managers check such paths with [MountsInside].
func conceals(ref *clusterpb.FileReference, at string) bool {
	return !ref.GetEnv() && at == file.Path(ref)
}

// MountsInside returns the paths of a container's mounts, secrets and configs that are below the target of ref.
func MountsInside(c *clusterpb.ContainerSpec, ref *clusterpb.FileReference) (paths []string) {
	if ref.GetEnv() {
		return nil
	}
	for _, m := range c.GetMounts() {
		paths = append(paths, MountPath(m))
	}
	for _, other := range c.GetFiles() {
		if !other.GetEnv() {
			paths = append(paths, file.Path(other))
		}
	}
	return slices.DeleteFunc(paths, func(at string) bool { return !strings.HasPrefix(at, file.Path(ref)+"/") })
}

// isFilePath reports whether a path can name a file and has no ".." element.
func isFilePath(path string) bool {
	parts := strings.Split(path, "/")
	last := parts[len(parts)-1]
	return last != "" && last != "." && !slices.Contains(parts, "..")
}

// within reports whether the first path is equal to or inside the second.
func within(path, other string) bool { return path == other || strings.HasPrefix(path, other+"/") }

// ValidateFileTemplates expands the templates in a service's secrets and configs for an example task, so that errors
// are reported before any task exists. The read callback returns the content of a secret or config and whether it is a
// template.
func ValidateFileTemplates(s *clusterpb.ServiceSpec, read func(*clusterpb.FileReference) (content []byte, isTemplate bool)) error {
	for i := range s.GetTask().GetContainers() {
		if err := validateFileTemplates(narrow(s, i), read); err != nil {
			return err
		}
	}
	return nil
}

// validateFileTemplates is ValidateFileTemplates for a service of one container.
func validateFileTemplates(s *clusterpb.ServiceSpec, read func(*clusterpb.FileReference) ([]byte, bool)) error {
	t, node := example(s)
	t, err := Expand(t, node)
	if err != nil {
		return err
	}
	refs := pod.Main(t.GetSpec()).GetFiles()
	for n, ref := range refs {
		content, has := read(ref)
		if !has {
			continue
		}
		_, err := configtree.Parse(content)
		t.Files = []*clusterpb.ResolvedFile{{Kind: ref.GetKind(), Name: ref.GetName(), Tree: err == nil}}
		_, err = FillFile(t, node, n, func(n int) ([]byte, error) {
			content, _ := read(refs[n])
			return content, nil
		})
		if err != nil {
			return fmt.Errorf("service %s: %s: %w", s.GetName(), file.Name(ref), err)
		}
	}
	return nil
}

// FillFile returns the content of the task's nth secret or config, with its templates expanded. The
// templates in the task's own spec must already be expanded. The read callback returns the stored content
// of one of the task's secrets or configs.
func FillFile(t *clusterpb.Task, node template.Node, n int, read func(n int) ([]byte, error)) ([]byte, error) {
	content, err := read(n)
	if err != nil {
		return nil, err
	}
	c := pod.Main(t.GetSpec())
	ref, e := c.GetFiles()[n], template.New(valuesOf(t, node)).With(fileCalls(c, read))
	filled, err := mapContent(content, file.Resolved(t.GetFiles(), ref).GetTree(), e.Expand)
	if err != nil && ref.GetKind() == file.Secret {
		// Omit the original error, which may quote the template.
		return nil, invalid("its templates cannot be expanded: check that the service has all labels, secrets and configs that they reference")
	}
	return filled, err
}

// fileCalls returns the additional template functions for secrets and configs, as in Docker. They
// return the content of another secret or config of the container, by target, or the value of an
// environment variable.
func fileCalls(c *clusterpb.ContainerSpec, read func(n int) ([]byte, error)) map[string]template.Call {
	other := func(kind clusterpb.FileKind) template.Call {
		return func(target string) (string, error) {
			at := file.Path(&clusterpb.FileReference{Kind: kind, Target: target})
			for n, ref := range c.GetFiles() {
				if ref.GetKind() == kind && file.Path(ref) == at {
					content, err := read(n)
					return string(content), err
				}
			}
			// Omit the argument from the error, because it may have been computed from a secret. The error already
			// quotes the call.
			return "", fmt.Errorf("the service has no such %s", file.Word(kind))
		}
	}
	return map[string]template.Call{
		"secret": other(file.Secret),
		"config": other(file.Config),
		"env": func(name string) (string, error) {
			for _, entry := range c.GetEnv() {
				if key, value, _ := strings.Cut(entry, "="); key == name {
					return value, nil
				}
			}
			return "", nil
		},
	}
}
