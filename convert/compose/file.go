package compose

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/muster/muster/convert/compose/model"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/textfile"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/spec"
)

// sectionOf returns "secrets" or "configs".
func sectionOf(kind clusterpb.FileKind) string { return file.Word(kind) + "s" }

func declareFiles(p *project, kind clusterpb.FileKind) (files []*clusterpb.DeclaredFile) {
	for _, v := range p.own(file.Word(kind), p.Root().Get(sectionOf(kind)).Entries()) {
		s := &clusterpb.FileSpec{
			Kind:     kind,
			Name:     p.objectName(v),
			Labels:   p.labels(v.Get("labels")),
			Template: get(v.Get("template_driver"), oneOf(docker.TemplateDriver)) != "",
			Driver:   v.Get("driver").Text(),
			Tree:     get(v.Get(extension, "tree"), flags.Bool),
		}
		if kind == file.Secret && keepsContent(p, v) {
			files = append(files, &clusterpb.DeclaredFile{Spec: s})
			continue
		}
		if content, ok := readContent(p, v, s.GetTree()); ok && check(v, spec.ValidateFile(s, content)) {
			if kind == file.Secret && v.Has("file") && hasForeignEncoding(content) {
				v.Get("file").Warnf("has a byte order mark, CRLF line ends or UTF-16 text, which become part of the secret: save it as plain UTF-8 with LF")
			}
			files = append(files, &clusterpb.DeclaredFile{Spec: s, Content: content})
		}
	}
	return files
}

// keepsContent reports whether a secret keeps the content that the stack has, because its file or variable is missing.
// It adds a warning if so.
func keepsContent(p *project, secret value) bool {
	key, missing := missingSource(p, secret)
	switch {
	case missing == "":
		return false
	case p.checkOnly:
		key.Warnf("%s: a deploy keeps the stack's secret, or fails if the stack does not have it", missing)
		return false
	case !p.keepSecret(p.name, p.objectName(secret)):
		return false
	}
	key.Warnf("%s: the stack keeps the current content of secret %s", missing, p.objectName(secret))
	return true
}

// missingSource returns the key that names the source of a secret's content, and describes the source if it is missing.
// An empty or unreadable source is not missing.
func missingSource(p *project, secret value) (key value, missing string) {
	if p.isolated {
		return secret, ""
	}
	if path := secret.Get("file"); path.IsSet() {
		if _, err := os.Stat(p.Abs(path.Text())); errors.Is(err, fs.ErrNotExist) {
			return path, "this computer has no file " + filepath.Base(path.Text())
		}
	}
	if variable := secret.Get("environment"); variable.IsSet() && secret.Get(types.SecretConfigXValue).Text() == "" {
		if _, isSet := p.LookupEnv(variable.Text()); !isSet {
			return variable, "variable " + variable.Text() + " is not set"
		}
	}
	return secret, ""
}

// hasForeignEncoding reports whether content is text, but not plain UTF-8 with LF line ends.
func hasForeignEncoding(content []byte) bool {
	decoded := textfile.Decode(content)
	return !bytes.Equal(decoded, content) && textfile.InvalidLine(decoded) == 0
}

func readContent(p *project, v value, isTree bool) (content []byte, ok bool) {
	if p.checkOnly && (v.Has("file") || v.Has("environment")) {
		return nil, false
	}
	if path := v.Get("file"); path.IsSet() {
		if !p.mayRead(path, `use "external: true" for an existing object, "environment: VARIABLE", or "content" for a config`) {
			return nil, false
		}
		read := model.ReadFile
		if isTree {
			read = configtree.Pack
		}
		content, err := read(p.Abs(path.Text()))
		if isTree && err == nil {
			checkConfidential(p, path, path.Text(), nil)
		}
		return content, check(path, err)
	}
	// If the content comes from an environment variable, compose-go has stored its value under one of these
	// keys.
	s := cmp.Or(v.Get("content").Text(), v.Get(types.SecretConfigXValue).Text())
	if variable := v.Get("environment"); variable.IsSet() && s == "" {
		variable.Errorf("variable %s has no value: export it, or add it to .env", variable.Text())
		return nil, false
	}
	return []byte(s), true
}

// addFiles adds secret or config references to a container.
func addFiles(p *project, c *clusterpb.ContainerSpec, container value, kind clusterpb.FileKind) {
	for _, v := range container.Get(sectionOf(kind)).Items() {
		key := v.Get("source").Text()
		ref := &clusterpb.FileReference{
			Kind:   kind,
			Name:   p.objectName(p.declaration(sectionOf(kind), key, v)),
			Target: cmp.Or(v.Get("target").Text(), key),
			Uid:    get(v.Get("uid"), flags.Count),
			Gid:    get(v.Get("gid"), flags.Count),
		}
		// Strip the default directory that compose-go adds, so that the target matches docker stack
		// deploy's.
		if kind == file.Secret {
			ref.Target = strings.TrimPrefix(ref.GetTarget(), "/run/secrets/")
		}
		ref.Writable = get(v.Get(extension, "writable"), flags.Bool)
		// The spec cannot distinguish an explicit 0 from no owner.
		if hasOwner := v.Has("uid") || v.Has("gid"); ref.GetWritable() && hasOwner {
			v.Errorf("a writable config belongs to the container's user: remove uid and gid")
		}
		setOptional(&ref.Mode, v.Get("mode"), modeKind(v.Get("mode")))
		c.Files = append(c.Files, ref)
	}
}
