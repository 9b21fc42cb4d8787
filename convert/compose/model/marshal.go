package model

import (
	"bytes"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"
)

// YAML returns the model as a single equivalent compose file. It omits the secret and config values
// that compose-go read from the environment.
func (m *Model) YAML() ([]byte, error) {
	root := m.Root()
	root.raw = mapScalars(root.raw, func(scalar any) any {
		if _, isDate := scalar.(time.Time); isDate {
			return scalarText(scalar)
		}
		return scalar
	})
	for _, f := range append(root.Get("secrets").Entries(), root.Get("configs").Entries()...) {
		if f.Has("environment") {
			f.Get(types.SecretConfigXValue).remove()
			f.Get("content").remove()
		}
	}
	// The result replaces the files that it was built from.
	root.Get(extension, "files").remove()
	if m.options.SkipInterpolation {
		return encode(root.raw)
	}
	root.Get(extension, "env_files").remove()
	if len(root.Get(extension).Entries()) == 0 {
		root.Get(extension).remove()
	}
	return Marshal(root.mapping())
}

// Marshal encodes a tree of map[string]any, []any and scalars as a compose file. It escapes every
// "$" to prevent interpolation.
func Marshal(root map[string]any) ([]byte, error) {
	return encode(mapScalars(root, func(scalar any) any {
		if s, ok := scalar.(string); ok {
			return quoteIfIndented(strings.ReplaceAll(s, "$", "$$"))
		}
		return scalar
	}))
}

// quoteIfIndented keeps the encoder from writing a block scalar with leading white space. Such a scalar does not
// always round-trip.
func quoteIfIndented(s string) any {
	if strings.TrimLeft(s, " \t\n") == s || s != strings.ToValidUTF8(s, "") {
		return s
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: s}
}

func encode(root any) ([]byte, error) {
	var out bytes.Buffer
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	if err := e.Encode(root); err != nil {
		return nil, err
	}
	err := e.Close()
	return out.Bytes(), err
}

// mapScalars returns a deep copy of raw with f applied to each scalar.
func mapScalars(raw any, f func(any) any) any {
	switch raw := raw.(type) {
	case map[string]any:
		out := make(map[string]any, len(raw))
		for key, value := range raw {
			out[key] = mapScalars(value, f)
		}
		return out
	case []any:
		out := make([]any, len(raw))
		for i, item := range raw {
			out[i] = mapScalars(item, f)
		}
		return out
	}
	return f(raw)
}
