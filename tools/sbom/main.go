// Command sbom lists the components of Go binaries, based on their build information. It writes
// sbom.cdx.json (CycloneDX 1.5) and THIRD-PARTY-LICENSES, whose texts come from the module cache. A
// component without a license is an error.
//
//	sbom -version VERSION -out DIR [-deb PACKAGE=VERSION]... [-npm LIST] PROGRAM...
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	var others []component
	version := flag.String("version", "", "the version of muster")
	out := flag.String("out", ".", "the directory to write to")
	flag.Func("deb", "a Debian package that is linked in, as PACKAGE=VERSION", func(s string) error {
		name, v, ok := strings.Cut(s, "=")
		if !ok {
			return errors.New("use PACKAGE=VERSION")
		}
		others = append(others, debianPackage(name, v))
		return nil
	})
	flag.Func("npm", "a list of embedded npm packages, with lines such as \"DIRECTORY PACKAGE@VERSION\"", func(list string) error {
		packages, err := npmPackages(list)
		others = append(others, packages...)
		return err
	})
	flag.Parse()
	if err := run(context.Background(), *version, *out, others, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "sbom:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, version, out string, all []component, programs []string) error {
	var tools toolchain
	env, err := exec.CommandContext(ctx, "go", "env", "-json", "GOROOT", "GOMODCACHE").Output()
	if err == nil {
		err = json.Unmarshal(env, &tools)
	}
	if err != nil {
		return fmt.Errorf("go env: %w", err)
	}
	for _, program := range programs {
		found, err := tools.componentsOf(program)
		if err != nil {
			return err
		}
		all = append(all, found...)
	}
	slices.SortFunc(all, func(a, b component) int { return strings.Compare(a.URL, b.URL) })
	all = slices.Compact(all)

	var licenses bytes.Buffer
	for _, c := range all {
		if err := c.appendLicenses(&licenses); err != nil {
			return err
		}
	}
	// Omit the optional serial number and timestamp, because they would differ from build to build.
	bom, err := json.MarshalIndent(map[string]any{
		"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
		"metadata":   map[string]any{"component": component{Type: "application", Name: "muster", Version: version}},
		"components": all,
	}, "", "  ")
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(filepath.Join(out, "sbom.cdx.json"), append(bom, '\n'), 0o644),
		os.WriteFile(filepath.Join(out, "THIRD-PARTY-LICENSES"), licenses.Bytes(), 0o644))
}
