package spec

import (
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/template"
)

const (
	maxFileName = 64   // as in Docker
	maxFiles    = 128  // of a container: each is a mount
	maxPath     = 4095 // of Linux, without the NUL
)

// fileName is what people call secrets and configs.
var fileName = regexp.MustCompile(`^[a-zA-Z0-9]([-_.a-zA-Z0-9]*[a-zA-Z0-9])?$`)

const fileNameRule = "1 to 64 letters, digits, hyphens, underscores and dots, a letter or digit at either end"

func validateFileName(f interface {
	GetKind() clusterpb.FileKind
	GetName() string
},
) error {
	if f.GetKind() == clusterpb.FileKind_FILE_KIND_UNSPECIFIED {
		return invalid("file %s has no kind: use secret or config", text.Quote(f.GetName()))
	}
	return shape(file.Word(f.GetKind())+" name", fileName, maxFileName, fileNameRule, f.GetName())
}

// ValidateFile refuses a secret or config that could not be, naming the value
// and what is allowed. Of a content no more is quoted than what is wrong in a
// template.
func ValidateFile(f *clusterpb.FileSpec, content []byte) error {
	if err := validateFileName(f); err != nil {
		return err
	}
	if err := validateTexts(f); err != nil {
		return err
	}
	if err := validateLabels(file.Word(f.GetKind()), f.GetLabels()); err != nil {
		return err
	}
	switch most := file.MaxSize(f.GetKind()); {
	case f.GetTree() && (f.GetKind() != file.Config || f.GetTemplate()):
		return invalid("%s is a tree: only a config without templates can be one", file.Name(f))
	case f.GetDriver() != "":
		return validateDriver(f, content)
	case len(content) == 0:
		return invalid("%s is empty: it needs a content", file.Name(f))
	case len(content) > most:
		return invalid("%s is too large: at most %d KiB are allowed", file.Name(f), most>>10)
	case f.GetTree():
		if _, err := configtree.Parse(content); err != nil {
			return invalid("%s is a tree, which \"muster stack deploy\" makes from a bind mount: %v", file.Name(f), err)
		}
	}
	if !f.GetTemplate() {
		return nil
	}
	if err := template.Check(string(content), slices.Collect(maps.Keys(fileCalls(nil, nil)))...); err != nil {
		return fmt.Errorf("%s: %w", file.Name(f), err)
	}
	return nil
}

func validateDriver(f *clusterpb.FileSpec, content []byte) error {
	switch {
	case f.GetKind() != file.Secret:
		return invalid("%s has driver %s: only secrets can have one", file.Name(f), text.Quote(f.GetDriver()))
	case len(content) > 0:
		return invalid("%s gets its content from driver %s: it cannot be given one", file.Name(f), f.GetDriver())
	}
	return shape("driver name", fileName, maxFileName, fileNameRule, f.GetDriver())
}

// validateFiles checks which secrets and configs a container names, and where it
// wants them.
func validateFiles(list []*clusterpb.FileReference) error {
	if len(list) > maxFiles {
		return invalid("%d secrets and configs: a container can have %d", len(list), maxFiles)
	}
	for i, ref := range list {
		if err := validateFileName(ref); err != nil {
			return err
		}
		name, at := file.Name(ref), file.Path(ref)
		if t := ref.GetTarget(); t != "" && !namesFile(t) || len(at) > maxPath {
			return invalid("%s: target %s: use the path of a file, without \"..\"", name, text.Quote(t))
		}
		if within(at, "/proc") || within(at, "/sys") {
			return invalid("%s: target %s: nothing can be put among what the kernel has there", name, at)
		}
		if mode := file.Mode(ref); mode > 0o777 {
			return invalid("%s: mode %#o: use 0 to 0777", name, mode)
		}
		if max(ref.GetUid(), ref.GetGid()) == math.MaxUint32 { // to the kernel it means no change
			return invalid("%s: owner %d:%d: use numbers up to %d", name, ref.GetUid(), ref.GetGid(), uint32(math.MaxUint32-1))
		}
		for _, other := range list[:i] {
			if there := file.Path(other); within(at, there) || within(there, at) {
				return invalid("%s and %s: %s and %s overlap: neither may be at or inside the other", file.Name(other), name, there, at)
			}
		}
	}
	return nil
}

// namesFile reports whether a path can be that of a file, and leads nowhere up.
func namesFile(path string) bool {
	parts := strings.Split(path, "/")
	last := parts[len(parts)-1]
	return last != "" && last != "." && !slices.Contains(parts, "..")
}

// within reports whether a path is another one, or in it.
func within(path, other string) bool { return path == other || strings.HasPrefix(path, other+"/") }

// ValidateFileTemplates fills in the templates in the secrets and configs of a
// service for a task that might be, so that what cannot be filled in is refused
// before there is one. read returns what is in one, and whether it has templates.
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
		if _, has := read(ref); !has {
			continue
		}
		_, err := FillFile(t, node, n, func(n int) ([]byte, error) {
			content, _ := read(refs[n])
			return content, nil
		})
		if err != nil {
			return fmt.Errorf("service %s: %s: %w", s.GetName(), file.Name(ref), err)
		}
	}
	return nil
}

// FillFile returns what is in file number n of a task with the templates filled
// in. Those of the task's own spec are filled in already. read returns what is in
// one of its files as the cluster keeps it.
func FillFile(t *clusterpb.Task, node template.Node, n int, read func(n int) ([]byte, error)) ([]byte, error) {
	content, err := read(n)
	if err != nil {
		return nil, err
	}
	filled, err := template.New(valuesOf(t, node)).With(fileCalls(pod.Main(t.GetSpec()), read)).Expand(string(content))
	if err != nil && pod.Main(t.GetSpec()).GetFiles()[n].GetKind() == file.Secret {
		// The text may quote the template.
		return nil, invalid("its templates cannot be filled in: does the service have all labels, secrets and configs that they name?")
	}
	return []byte(filled), err
}

// fileCalls are the functions that templates in files have beside the others, as
// in Docker: what is in another file of the container, by its target, and the
// value of a variable.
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
			// The error has the call as it is written. What it came to may be a secret.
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
