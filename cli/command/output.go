package command

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// Output wraps standard output and records write errors, so that a command whose output is lost
// does not exit successfully.
type Output struct {
	io.Writer
	err error
}

// Write writes p and records the first error.
func (o *Output) Write(p []byte) (int, error) {
	n, err := o.Writer.Write(p)
	if err != nil && o.err == nil {
		o.err = err
	}
	return n, err
}

// Err returns the first write error, or nil.
func (o *Output) Err() error {
	if o.err == nil {
		return nil
	}
	return fmt.Errorf("write output: %w", o.err)
}

// WriteArchive calls write with the --output file, or with standard output if output is "-".
func WriteArchive(env *Env, output string, write func(io.Writer) error) error {
	switch {
	case output != "-":
		return writeFile(output, write)
	case env.Width > 0:
		return Misusef("standard output is a terminal: specify a file with --output, or redirect it")
	}
	return write(env.Out)
}

// writeFile replaces a file atomically, so a failed command leaves the previous file intact.
func writeFile(name string, write func(io.Writer) error) error {
	if info, err := os.Lstat(name); err == nil && !info.Mode().IsRegular() {
		return Misusef("--output %s is not a regular file: specify a regular file, or redirect standard output", name)
	}
	f, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".partial-")
	if err != nil {
		return Misusef("--output %s: %w", name, errors.Unwrap(err))
	}
	defer os.Remove(f.Name())
	if err := cmp.Or(write(f), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), name)
}
