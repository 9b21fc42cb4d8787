package main

import (
	"bytes"
	"cmp"
	"debug/buildinfo"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// ownModules is the common prefix of the modules in this repository.
const ownModules = "github.com/muster/muster/"

// component is a piece of software, in CycloneDX's terms.
type component struct {
	Type    string `json:"type"`
	Name    string `json:"name"`
	Version string `json:"version"`
	URL     string `json:"purl,omitempty"`
	// dir contains the component's license.
	dir string
}

func library(ecosystem, name, version, dir string) component {
	return component{"library", name, version, "pkg:" + ecosystem + "/" + name + "@" + url.QueryEscape(version), dir}
}

func debianPackage(name, version string) component {
	return library("deb/debian", name, version, filepath.Join("/usr/share/doc", name))
}

// npmPackages reads a list of packages. Their directories are next to it.
func npmPackages(list string) (all []component, err error) {
	content, err := os.ReadFile(list)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(content)) {
		dir, pinned, _ := strings.Cut(strings.TrimSpace(line), " ")
		at := strings.LastIndex(pinned, "@")
		if at <= 0 {
			return nil, fmt.Errorf("line %q: use DIRECTORY PACKAGE@VERSION", line)
		}
		c := library("npm", pinned[:at], pinned[at+1:], filepath.Join(filepath.Dir(list), dir))
		c.URL = strings.Replace(c.URL, "/@", "/%40", 1) // a package URL escapes the scope's prefix
		all = append(all, c)
	}
	return all, nil
}

// toolchain holds the directories in which Go stores source code.
type toolchain struct{ GOROOT, GOMODCACHE string }

// capital matches the letters that the module cache escapes: https://go.dev/ref/mod#module-cache.
var capital = regexp.MustCompile(`[A-Z]`)

// componentsOf lists the standard library and the third-party modules in a program.
func (t toolchain) componentsOf(program string) ([]component, error) {
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		return nil, err
	}
	all := []component{library("golang", "stdlib", strings.TrimPrefix(info.GoVersion, "go"), t.GOROOT)}
	for _, m := range append(info.Deps, &info.Main) {
		if !strings.HasPrefix(m.Path+"/", ownModules) {
			m = cmp.Or(m.Replace, m)
			dir := strings.ToLower(capital.ReplaceAllString(m.Path+"@"+m.Version, "!$0"))
			all = append(all, library("golang", m.Path, m.Version, filepath.Join(t.GOMODCACHE, dir)))
		}
	}
	return all, nil
}

var licenseFile = regexp.MustCompile(`(?i)^((un)?licen[cs]e|copying|copyright|notice|patents)`)

// appendLicenses appends the component's licenses and notices, each under a heading.
func (c component) appendLicenses(to *bytes.Buffer) error {
	entries, err := os.ReadDir(c.dir)
	if err != nil {
		return fmt.Errorf("find the license of %s: %w", c.Name, err)
	}
	before := to.Len()
	for _, e := range entries {
		if e.IsDir() || !licenseFile.MatchString(e.Name()) || filepath.Ext(e.Name()) == ".go" {
			continue
		}
		text, err := os.ReadFile(filepath.Join(c.dir, e.Name()))
		if err != nil {
			return err
		}
		fmt.Fprintf(to, "==== %s %s: %s ====\n\n%s\n", c.Name, c.Version, e.Name(), text)
	}
	if to.Len() == before {
		return fmt.Errorf("%s %s has no license file in %s", c.Name, c.Version, c.dir)
	}
	return nil
}
