package model

import (
	"bytes"
	"errors"
	"io"
	"sort"

	"gopkg.in/yaml.v3"

	"github.com/muster/muster/internal/errtext"
)

// syntaxErrorLine returns the line of a file's first syntax error, or 0. For an unexpected token, the YAML parsers report
// the preceding line or the start of the enclosing block. This function instead finds the shortest prefix of the file
// that has the same error.
func syntaxErrorLine(content []byte) int {
	whole := syntaxError(content)
	if whole == "" {
		return 0
	}
	lines := bytes.SplitAfter(content, []byte("\n"))
	return sort.Search(len(lines), func(n int) bool { return syntaxError(bytes.Join(lines[:n], nil)) == whole })
}

// syntaxError returns the parser's message, or "" if all documents are valid.
func syntaxError(content []byte) string {
	for decoder := yaml.NewDecoder(bytes.NewReader(content)); ; {
		if err := decoder.Decode(new(yaml.Node)); errors.Is(err, io.EOF) {
			return ""
		} else if err != nil {
			return err.Error()
		}
	}
}

// rejectManifests returns an error if one of the files is a Kubernetes manifest.
func rejectManifests(m *Model) error {
	for _, f := range m.details.ConfigFiles {
		if !bytes.Contains(f.Content, []byte("apiVersion")) { // avoids parsing most files again
			continue
		}
		decoder := yaml.NewDecoder(bytes.NewReader(f.Content))
		for i, doc := 0, new(yaml.Node); i < maxDocuments && decoder.Decode(doc) == nil; i++ {
			root := node{Node: doc.Content[0]}
			if get("apiVersion", root) != nil && get("kind", root) != nil && get("services", root) == nil {
				return errtext.Invalidf(`%s is a Kubernetes manifest, not a compose file: use "muster kube config" and "kubectl apply"; see docs/guides/kubernetes.md`,
					position{file: f.Filename}.format(m.dir))
			}
		}
	}
	return nil
}
