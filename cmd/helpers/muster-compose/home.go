package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"strings"

	composecli "github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/muster/muster/internal/homepath"
)

// overrideHomePaths adds an override file that moves each path such as ~name to the home directory. It adds no file if
// the project has no such path, or if it does not load, which Compose then reports.
func (p *project) overrideHomePaths(cmd *cobra.Command) error {
	if needsOriginalFiles(cmd) {
		return nil
	}
	hasHomePaths := false
	casts := homepath.Casts(func() { hasHomePaths = true })
	desired, err := p.loadModel(cmd.Context(), func(o *loader.Options) {
		if o.Interpolate != nil { // the options are also applied to find the files
			maps.Copy(o.Interpolate.TypeCastMapping, casts)
		}
	})
	if err != nil || !hasHomePaths {
		return nil //nolint:nilerr // Compose reports it
	}
	actual, err := p.loadModel(cmd.Context())
	if err != nil {
		return err
	}
	override, err := overrideOf(actual, desired)
	if err != nil {
		return err
	}
	content, err := yaml.Marshal(override)
	if err != nil {
		return err
	}
	path, err := p.temp.write("home-paths-*.yaml", content)
	if err != nil {
		return err
	}
	return p.addFile(path)
}

func needsOriginalFiles(cmd *cobra.Command) bool {
	keepsPaths, _ := cmd.Flags().GetBool("no-path-resolution") // only "config" has these flags
	listsVariables, _ := cmd.Flags().GetBool("variables")
	keepsVariables, _ := cmd.Flags().GetBool("no-interpolate")
	return keepsPaths || listsVariables || keepsVariables || cmd.Name() == "publish"
}

// loadModel returns the merged files, with all profiles. It skips the validation, whose warnings
// compose-go prints only once.
func (p *project) loadModel(ctx context.Context, more ...func(*loader.Options)) (model map[string]any, err error) {
	defer func() {
		if cause := recover(); cause != nil { // compose-go makes type assertions on values that it has not validated
			err = fmt.Errorf("a value has the wrong type: %v", cause)
		}
	}()
	loaded, err := p.load(ctx, composecli.WithProfiles([]string{"*"}), composecli.WithoutLabelsResolution, composecli.WithNormalization(false),
		composecli.WithConsistency(false), composecli.WithLoadOptions(append(more, loader.WithSkipValidation)...))
	if err != nil {
		return nil, err
	}
	content, err := loaded.MarshalYAML()
	if err != nil {
		return nil, err
	}
	err = yaml.Unmarshal(content, &model)
	return model, err
}

// overrideOf returns the content of an override file that changes the value actual to desired.
func overrideOf(actual, desired any) (*yaml.Node, error) {
	node := new(yaml.Node)
	actualEntries, _ := actual.(map[string]any)
	desiredEntries, isMapping := desired.(map[string]any)
	if !isMapping {
		err := node.Encode(desired)
		escapeVariables(node)
		node.Tag = "!override" // a list would be appended
		return node, err
	}
	changes := make(map[string]*yaml.Node)
	for key, value := range desiredEntries {
		if reflect.DeepEqual(actualEntries[key], value) {
			continue
		}
		change, err := overrideOf(actualEntries[key], value)
		if err != nil {
			return nil, err
		}
		changes[key] = change
	}
	return node, node.Encode(changes)
}

// escapeVariables protects the values below node from a second interpolation, which does not apply to keys.
func escapeVariables(node *yaml.Node) {
	node.Value = strings.ReplaceAll(node.Value, "$", "$$")
	for i, child := range node.Content {
		if isKey := node.Kind == yaml.MappingNode && i%2 == 0; !isKey {
			escapeVariables(child)
		}
	}
}

// addFile appends a compose file. It keeps the way in which the files are selected, which decides the search for .env.
func (p *project) addFile(path string) error {
	if len(p.files.GetSlice()) > 0 {
		return p.files.Append(path)
	}
	options, err := p.options()
	if err != nil {
		return err
	}
	const separator = "\n" // the default separator may be part of a directory's name
	paths := strings.Join(append(options.ConfigPaths, path), separator)
	return errors.Join(os.Setenv(consts.ComposePathSeparator, separator), os.Setenv(consts.ComposeFilePath, paths))
}
