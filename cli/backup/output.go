package backup

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/backupfile"
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/atomicfile"
)

// output is the destination of a backup.
type output struct {
	env     *command.Env
	name    string
	replace bool
}

// newOutput rejects a destination that is certain to fail or to destroy data.
func newOutput(env *command.Env, name string, replace bool) (output, error) {
	o, path := output{env, name, replace}, backupfile.Path(env, name)
	switch info, err := os.Lstat(path); {
	case name == "":
		return o, command.Misusef("the file name is empty: specify a file, or - for standard output")
	case strings.HasPrefix(name, "s3://"):
		return o, command.Misusef(`only scheduled backups are stored in S3: see "muster swarm backup schedule"`)
	case name == backupfile.Stdio:
		if env.Width > 0 {
			return o, command.Misusef("standard output is a terminal: specify a file, or redirect it")
		}
	case err != nil:
		if _, err := os.Stat(filepath.Dir(path)); err != nil {
			return o, command.Misusef("the directory of %s: %w", name, errors.Unwrap(err))
		}
	case !info.Mode().IsRegular():
		return o, command.Misusef("%s is not a regular file: specify a file, or - for standard output", name)
	case !replace:
		return o, o.exists()
	}
	return o, nil
}

func (o output) exists() error {
	return fmt.Errorf("%s already exists: specify another file, or replace it with --force: %w", o.name, errdefs.ErrAlreadyExists)
}

// write sends the content to standard output, or atomically creates a file that only its owner can read.
func (o output) write(content func(io.Writer) error) error {
	if o.name == backupfile.Stdio {
		return content(o.env.Out)
	}
	create := atomicfile.CreateFunc
	if o.replace {
		create = atomicfile.WriteFunc
	}
	err := create(backupfile.Path(o.env, o.name), content)
	if errors.Is(err, fs.ErrExist) {
		return o.exists()
	}
	return writeError(o.name, err)
}

// writeError replaces the temporary file's name in err with the name that the user gave. It returns
// nil if err is nil.
func writeError(name string, err error) error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}
	return fmt.Errorf("write %s: %w", name, err)
}
