package model

import (
	"bytes"
	"errors"
	"io"

	"go.yaml.in/yaml/v3"

	"github.com/muster/muster/internal/errtext"
)

// checkSyntax returns the parser's error, or nil if all documents are valid.
func checkSyntax(content []byte) error {
	for decoder := yaml.NewDecoder(bytes.NewReader(content)); ; {
		if err := decoder.Decode(new(yaml.Node)); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// rejectManifests returns an error if one of the files is a Kubernetes manifest.
func (m *Model) rejectManifests() error {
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
