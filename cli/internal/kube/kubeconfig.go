package kube

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/muster/muster/proto/userkey"
)

// login is the content of one context, with its cluster and its user.
type login struct {
	cluster         cluster
	user, namespace string
	token           userkey.Token
}

// name names the context and the user entry. It is unique to the cluster and the user, so it collides with no other
// entry of a kubeconfig.
func (l login) name() string { return l.user + "@" + l.cluster.name }

// entry is an element of one of a kubeconfig's lists. It has a name and one other field.
type entry struct {
	Name    string            `yaml:"name"`
	Cluster *cluster          `yaml:"cluster,omitempty"`
	User    map[string]string `yaml:"user,omitempty"`
	Context map[string]string `yaml:"context,omitempty"`
}

// storedEntry has the fields of an existing entry that a merge reads.
type storedEntry struct {
	Name string
	User struct{ Token string }
}

// outline has the top-level fields that a merge reads.
type outline struct {
	APIVersion                string `yaml:"apiVersion"`
	Kind                      string
	Current                   string `yaml:"current-context"`
	Clusters, Users, Contexts []storedEntry
	Preferences, Extensions   yaml.Node
	Unknown                   map[string]yaml.Node `yaml:",inline"`
}

// kubeconfig is a parsed file. It is edited as a syntax tree, which keeps comments and unknown fields.
type kubeconfig struct {
	document yaml.Node
	stored   outline
}

func emptyConfig() *kubeconfig {
	return &kubeconfig{document: yaml.Node{Kind: yaml.DocumentNode, Content: []*yaml.Node{{Kind: yaml.MappingNode}}}}
}

// parseConfig parses YAML or JSON. Text without a value is an empty kubeconfig.
func parseConfig(text []byte) (*kubeconfig, error) {
	k := emptyConfig()
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	for found := false; ; {
		var document yaml.Node
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF):
			if !found {
				k.document.HeadComment = commentLines(text)
			}
			return k, k.readOutline()
		case err != nil:
			return nil, err
		case isNull(document.Content[0]):
			continue
		case found:
			return nil, fmt.Errorf("line %d: a second YAML document starts", document.Line)
		}
		k.document = document
		found = true
	}
}

// commentLines returns the comments of a text without a value. The parser discards them.
func commentLines(text []byte) string {
	var comments []string
	for line := range strings.Lines(string(text)) {
		if comment := strings.TrimSpace(line); strings.HasPrefix(comment, "#") {
			comments = append(comments, comment)
		}
	}
	return strings.Join(comments, "\n")
}

func (k *kubeconfig) readOutline() error {
	if k.document.Content[0].Kind != yaml.MappingNode {
		return errors.New("the top level is not a mapping")
	}
	err := k.document.Decode(&k.stored)
	if invalid, ok := errors.AsType[*yaml.TypeError](err); ok {
		if line, _, found := strings.Cut(invalid.Errors[0], ": cannot unmarshal"); found { // the rest names Go types
			return fmt.Errorf("%s: a value has the wrong type", line)
		}
		return errors.New(invalid.Errors[0])
	}
	switch s := k.stored; {
	case err != nil:
		return err
	case s.Kind != "Config" && (s.Kind != "" || len(s.Unknown) > 0):
		return fmt.Errorf(`its kind is %.64q, not "Config"`, s.Kind)
	case s.APIVersion != "v1" && s.APIVersion != "":
		return fmt.Errorf(`its apiVersion is %.64q, not "v1"`, s.APIVersion)
	}
	return nil
}

// token returns the token of the named user entry, if that is a muster token.
func (k *kubeconfig) token(name string) (userkey.Token, bool) {
	i := indexOf(k.stored.Users, name)
	if i < 0 {
		return userkey.Token{}, false
	}
	token, err := userkey.ParseToken(k.stored.Users[i].User.Token)
	return token, err == nil
}

// merge adds the login's entries or replaces those with the same names, makes its context the current one, and returns
// the new text.
func (k *kubeconfig) merge(l login) ([]byte, error) {
	k.document.Content[0].Style = 0 // JSON would otherwise become one long line
	k.field("apiVersion").SetString("v1")
	k.field("kind").SetString("Config")
	k.field("current-context").SetString(l.name())
	selection := map[string]string{"cluster": l.cluster.name, "user": l.name(), "namespace": l.namespace}
	err := errors.Join(
		k.put("clusters", k.stored.Clusters, entry{Name: l.cluster.name, Cluster: &l.cluster}),
		k.put("users", k.stored.Users, entry{Name: l.name(), User: map[string]string{"token": l.token.Secret()}}),
		k.put("contexts", k.stored.Contexts, entry{Name: l.name(), Context: selection}),
	)
	if err != nil {
		return nil, err
	}
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	if err := encoder.Encode(&k.document); err != nil {
		return nil, err
	}
	merged, err := parseConfig(text.Bytes())
	if err != nil {
		return nil, fmt.Errorf("an alias in the kubeconfig refers to a value that would be replaced: %w", err)
	}
	*k = *merged
	return text.Bytes(), nil
}

// put stores an entry in the named list, whose current entries are stored.
func (k *kubeconfig) put(key string, stored []storedEntry, e entry) error {
	list := k.field(key)
	if isNull(list) {
		*list = yaml.Node{Kind: yaml.SequenceNode}
	}
	if list.Kind != yaml.SequenceNode || len(list.Content) != len(stored) {
		return fmt.Errorf("the kubeconfig's %s must be a list without empty items, and not an alias", key)
	}
	list.Style = 0
	i := indexOf(stored, e.Name)
	if i < 0 {
		i = len(list.Content)
		list.Content = append(list.Content, &yaml.Node{})
	}
	return list.Content[i].Encode(e)
}

// field returns the value of a top-level key for editing. It adds a missing key. It drops the value's anchor, because
// the edit would otherwise also change each alias.
func (k *kubeconfig) field(key string) *yaml.Node {
	root := k.document.Content[0]
	for pair := range slices.Chunk(root.Content, 2) {
		if pair[0].Value == key {
			pair[1].Anchor = ""
			return pair[1]
		}
	}
	value := &yaml.Node{}
	root.Content = append(root.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, value)
	return value
}

func indexOf(entries []storedEntry, name string) int {
	return slices.IndexFunc(entries, func(e storedEntry) bool { return e.Name == name })
}

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }
