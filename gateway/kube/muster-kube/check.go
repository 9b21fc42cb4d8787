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

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/muster/muster/gateway/kube/internal/check"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/textfile"
)

// maxLine limits a line of the report, which can quote a manifest.
const maxLine = 1000

// errRejected is the result of a check that ran and found an object that the API would reject.
var errRejected = errors.New("the Kubernetes API would reject these manifests")

// runCheck implements "muster kube check" and its shell completion. It returns the exit status: 1 if an object is
// rejected, and 2 if the arguments are invalid or a file cannot be read.
func runCheck(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	var (
		paths     []string
		namespace string
		recursive bool
	)
	cmd := &cobra.Command{
		Use: "check [OPTIONS]", Short: "Check Kubernetes manifests without a cluster", DisableFlagsInUseLine: true,
		Long: "Check Kubernetes manifests without a cluster.\n\nReports each field that the Kubernetes API would reject or ignore. " +
			"Exits with 1 if an object would be rejected.",
		Example: "  muster kube check -R -f manifests/\n  helm template ./chart | muster kube check -f -",
		RunE: func(_ *cobra.Command, args []string) error {
			if len(paths) == 0 || len(args) > 0 {
				return errors.New("specify each file or directory with -f")
			}
			if len(validation.IsDNS1123Label(namespace)) > 0 {
				return fmt.Errorf("namespace %s: use at most 63 lower-case letters, digits and hyphens", text.Quote(namespace))
			}
			return checkManifests(paths, recursive, namespace, stdin, stdout)
		},
	}
	cmd.Flags().StringArrayVarP(&paths, "filename", "f", nil, "file or directory of manifests, or - for standard input")
	cmd.Flags().StringVarP(&namespace, "namespace", "n", "default", "namespace of the objects that specify none")
	cmd.Flags().BoolVarP(&recursive, "recursive", "R", false, "also read the subdirectories")
	root := &cobra.Command{
		Use: "kube", Annotations: map[string]string{cobra.CommandDisplayNameAnnotation: "muster kube"}, SilenceErrors: true, SilenceUsage: true,
	}
	root.AddCommand(cmd)
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	switch err := root.Execute(); {
	case err == nil:
		return 0
	case errors.Is(err, errRejected):
		return 1
	default:
		_, _ = fmt.Fprintln(stderr, "muster:", text.Clean(err.Error(), maxLine))
		return 2
	}
}

func checkManifests(paths []string, recursive bool, namespace string, stdin io.Reader, out io.Writer) error {
	files, err := manifestFiles(paths, recursive)
	if err != nil {
		return err
	}
	cluster, report := check.New(), checkReport{out: out}
	for _, name := range files {
		data, err := readManifest(name, stdin)
		if err != nil {
			return err
		}
		for _, f := range cluster.Apply(data, namespace) {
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
		return errRejected
	}
	return nil
}
