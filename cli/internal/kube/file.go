package kube

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/internal/textfile"
	"github.com/muster/muster/internal/yamlerr"
)

// configPath returns the file to merge into. Among the files in KUBECONFIG, that is the first one that exists, because
// kubectl takes each entry from the first file that has it.
func configPath(getenv func(string) string) (string, error) {
	paths := slices.DeleteFunc(filepath.SplitList(getenv("KUBECONFIG")), func(path string) bool { return path == "" })
	for _, path := range paths {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			return path, nil
		}
	}
	if len(paths) > 0 {
		return paths[0], nil
	}
	home := cmp.Or(getenv("HOME"), getenv("USERPROFILE"))
	if home == "" {
		return "", errors.New("there is no kubeconfig to merge into: set HOME or KUBECONFIG")
	}
	return filepath.Join(home, ".kube", "config"), nil
}

// editFile atomically replaces the kubeconfig at path with the text that edit returns. It calls edit only if the file
// is valid or missing.
func editFile(path string, edit func(*kubeconfig) ([]byte, error)) error {
	old, err := os.Stat(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if old != nil && !old.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", path)
	}
	unlock, err := lock(path)
	if err != nil {
		return err
	}
	defer unlock()
	target, err := followLinks(path)
	if err != nil {
		return err
	}
	config, err := readConfig(path)
	if err != nil {
		return err
	}
	text, err := edit(config)
	if err != nil {
		return err
	}
	if err := atomicfile.Write(target, text); err != nil || old == nil {
		return err
	}
	return keepOwner(target, old)
}

// lock creates the lock file that kubectl also uses while it edits a kubeconfig.
func lock(path string) (unlock func(), err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	name := path + ".lock"
	f, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("%s is locked: retry, or remove %s if no other program is editing the file", path, name)
	}
	if err != nil {
		return nil, err
	}
	return func() { _ = os.Remove(name) }, f.Close()
}

// followLinks resolves symbolic links. Unlike filepath.EvalSymlinks, it allows the final file to be missing.
func followLinks(path string) (string, error) {
	if resolved, err := filepath.EvalSymlinks(path); !errors.Is(err, fs.ErrNotExist) {
		return resolved, err
	}
	dir, err := filepath.EvalSymlinks(filepath.Dir(path))
	if err != nil {
		return "", err
	}
	target, err := os.Readlink(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return path, nil
	case err != nil:
		return "", err
	case filepath.IsAbs(target):
		return followLinks(target)
	}
	return followLinks(dir + string(filepath.Separator) + target) // Join would resolve ".." without following links
}

func readConfig(path string) (*kubeconfig, error) {
	text, err := textfile.Read(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := textfile.Check(path, text); err != nil {
		return nil, err
	}
	config, err := parseConfig(text)
	if err != nil {
		syntax, _ := yamlerr.Syntax(text, func(text []byte) error { return yaml.Unmarshal(text, new(yaml.Node)) })
		if causes := yamlerr.Whitespace(text, syntax.Line); len(causes) > 0 {
			err = fmt.Errorf("line %d: %s", causes[0].Line, causes[0].Cause)
		}
		return nil, fmt.Errorf("%s is not a valid kubeconfig: %w", path, err)
	}
	return config, nil
}
