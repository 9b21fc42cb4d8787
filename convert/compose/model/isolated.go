package model

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/textfile"
)

// This file implements Options.Isolated. A compose file that is loaded with this option is called an isolated file.

const (
	// isolatedName is the name of an isolated file in messages.
	isolatedName = "compose.yaml"
	// maxDocuments limits the YAML documents of an isolated file, because each causes a validation of the whole model.
	maxDocuments = 8
	// maxLocateTime limits the time spent finding the source lines of an isolated file's values. The search takes
	// quadratic time in the length of a list.
	maxLocateTime = 10 * time.Second
)

// ErrIsolated is the reason why an isolated file cannot refer to another file.
var ErrIsolated = errors.New("a pasted compose file cannot refer to local files")

// readIsolated is the counterpart of readInput for an isolated file. It reads neither .env nor any file named by a
// variable such as COMPOSE_FILE.
func readIsolated(o Options) (d types.ConfigDetails, err error) {
	d.Environment, d.WorkingDir = types.NewMapping(o.Environ), o.Dir
	if d.ConfigFiles, err = readFiles(o, []string{"-"}); err != nil {
		return d, errtext.Invalidf("compose file: %w", err)
	}
	f := &d.ConfigFiles[0]
	// Reject empty content, because compose-go would then read the named file from disk.
	if f.Filename = isolatedName; len(textfile.Decode(f.Content)) == 0 {
		return d, errtext.Invalidf("the compose file is empty")
	}
	return d, nil
}

// checkDocuments rejects an isolated file that has too many documents or invalid YAML. compose-go uses a different
// version of the YAML parser, which might accept the invalid YAML. That document would then bypass the size limit.
func (m *Model) checkDocuments() error {
	decoder := yaml.NewDecoder(bytes.NewReader(m.details.ConfigFiles[0].Content))
	for range maxDocuments + 1 {
		if err := decoder.Decode(new(yaml.Node)); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			m.sources.index()
			m.explain(err)
			return m.Err()
		}
	}
	return errtext.Invalidf("%s: it has more than %d YAML documents", isolatedName, maxDocuments)
}

// locateDeadline returns the time at which the search for lines ends, or zero if the file is not isolated.
func locateDeadline(ctx context.Context, o Options) time.Time {
	if !o.Isolated {
		return time.Time{}
	}
	ctx, cancel := context.WithTimeout(ctx, maxLocateTime)
	defer cancel()
	deadline, _ := ctx.Deadline()
	return deadline
}

// Err joins the errors, ordered by file and line. Each is an invalid argument.
func (m *Model) Err() error {
	// Parts of the model depend on the search for source lines, so the model may be wrong if that search timed out.
	if m.sources.timedOut {
		return errtext.Invalidf(`%s: it takes too long to load: deploy it with "muster stack deploy"`, isolatedName)
	}
	return m.joinFailures()
}

// noFiles is a resource loader of compose-go. It precedes the loader of local files and rejects every path.
type noFiles struct{}

func (noFiles) Accept(string) bool                           { return true }
func (noFiles) Load(context.Context, string) (string, error) { return "", ErrIsolated }
func (noFiles) Dir(string) string                            { return "" }

// rejectOtherFiles reports the keys that name other compose files. mergeErr is compose-go's error.
func (m *Model) rejectOtherFiles(mergeErr error) {
	for _, include := range get("include", m.sources.find(m.Root())...) {
		m.fail(include.position(), fmt.Sprintf("include: %v: paste the content of the included files", ErrIsolated))
	}
	m.sources.eachScalar(func(path string, n node) {
		if errors.Is(mergeErr, ErrIsolated) && strings.HasSuffix(path, ".extends.file") {
			m.fail(n.position(), fmt.Sprintf("%s: %v: extend a service of the same file", path, ErrIsolated))
		}
	})
}
