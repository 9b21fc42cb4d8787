package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/muster/muster/cmd/helpers/internal/kube/check"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/textfile"
)

// maxLine limits a line of the report, which can quote a manifest.
const maxLine = 1000

// checkManifests implements "muster kube check". It returns an error if any object is rejected.
func checkManifests(args []string, stdin io.Reader, out io.Writer) error {
	flags := pflag.NewFlagSet("muster kube check", pflag.ContinueOnError)
	paths := flags.StringArrayP("filename", "f", nil, "file or directory of manifests, or - for standard input")
	namespace := flags.StringP("namespace", "n", "default", "namespace of the objects that specify none")
	recursive := flags.BoolP("recursive", "R", false, "also read the subdirectories")
	switch err := flags.Parse(args); {
	case err != nil:
		return err
	case len(*paths) == 0 || flags.NArg() > 0:
		return errors.New("specify each file or directory with -f")
	case len(validation.IsDNS1123Label(*namespace)) > 0:
		return fmt.Errorf("namespace %s: use at most 63 lower-case letters, digits and hyphens", text.Quote(*namespace))
	}
	files, err := manifestFiles(*paths, *recursive)
	if err != nil {
		return err
	}
	cluster, report := check.New(), checkReport{out: out}
	for _, name := range files {
		data, err := readManifest(name, stdin)
		if err != nil {
			return err
		}
		for _, f := range cluster.Apply(data, *namespace) {
			report.add(name, f)
		}
	}
	return report.finish()
}

// manifestFiles replaces each directory by its YAML and JSON files, in the order in which kubectl reads them.
func manifestFiles(paths []string, recursive bool) (files []string, err error) {
	for _, root := range paths {
		if info, err := os.Stat(root); root == "-" || err != nil || !info.IsDir() { // reading reports the error
			files = append(files, root)
			continue
		}
		err := fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return fmt.Errorf("%s: %w", root, err)
			case d.IsDir() && name != "." && !recursive:
				return fs.SkipDir
			case (d.Type().IsRegular() || d.Type() == fs.ModeSymlink) && slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(name)):
				files = append(files, filepath.Join(root, name))
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}

func readManifest(name string, stdin io.Reader) ([]byte, error) {
	if name != "-" {
		return textfile.Read(name)
	}
	data, err := io.ReadAll(io.LimitReader(stdin, textfile.MaxSize+1))
	if len(data) > textfile.MaxSize {
		return nil, fmt.Errorf("standard input is larger than %d MiB", textfile.MaxSize>>20)
	}
	return textfile.Decode(data), err
}

// checkReport prints findings and counts them.
type checkReport struct {
	out                     io.Writer
	total, warned, rejected int
}

func (r *checkReport) add(file string, f check.Finding) {
	r.total++
	result := "ok"
	switch {
	case len(f.Errors) > 0:
		r.rejected++
		result = "rejected"
	case len(f.Warnings) > 0:
		r.warned++
		result = "accepted with warnings"
	}
	r.print(0, "%s:%d: %s", file, f.Line, strings.TrimPrefix(f.Object+": "+result, ": "))
	for _, line := range f.Errors {
		r.print(2, "error: %s", line)
	}
	for _, line := range f.Warnings {
		r.print(2, "warning: %s", line)
	}
}

func (r *checkReport) print(indent int, format string, args ...any) {
	line := strings.Join(strings.Fields(fmt.Sprintf(format, args...)), " ")
	_, _ = fmt.Fprintln(r.out, strings.Repeat(" ", indent)+text.Clean(line, maxLine))
}

func (r *checkReport) finish() error {
	if r.total == 0 {
		return errors.New("no objects found: a directory must contain .yaml, .yml or .json files, and -R includes its subdirectories")
	}
	r.print(0, "%d accepted (%d with warnings), %d rejected", r.total-r.rejected, r.warned, r.rejected)
	if r.rejected > 0 {
		return fmt.Errorf("%d of %d objects would be rejected", r.rejected, r.total)
	}
	return nil
}
