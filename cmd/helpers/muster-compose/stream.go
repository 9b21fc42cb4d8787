package main

import (
	"io"
	"os"
	"slices"

	"github.com/muster/muster/internal/lazyregexp"
)

// descriptor matches the path of an inherited file descriptor, as a shell passes it for <(COMMAND).
var descriptor = lazyregexp.New(`^/(dev/stdin$|dev/fd/|proc/self/fd/)`)

// copyStreams replaces the compose files that can be read only once with copies, so that the project can be loaded again.
func (p *project) copyStreams() error {
	options, err := p.options()
	if err != nil {
		return nil //nolint:nilerr // Compose reports it
	}
	if slices.Contains(options.ConfigPaths, "-") {
		if err := p.copyStdin(); err != nil {
			return err
		}
	}
	if options.WorkingDir == "" && startsWithStream(options.ConfigPaths) {
		dir, err := options.GetWorkingDir()
		if err != nil {
			return err
		}
		if err := p.flags.Set("project-directory", dir); err != nil { // it would become the directory of the copy
			return err
		}
	}
	return p.copyPipes()
}

// startsWithStream reports whether the file that determines the project's directory is a stream.
func startsWithStream(files []string) bool {
	i := slices.IndexFunc(files, func(file string) bool { return file != "-" })
	return i >= 0 && isStream(files[i])
}

func isStream(path string) bool {
	info, err := os.Stat(path)
	isNamedPipe := err == nil && info.Mode().Type() == os.ModeNamedPipe
	return isNamedPipe || descriptor.MatchString(path)
}

func (p *project) copyPipes() error {
	paths := p.files.GetSlice()
	for i, path := range paths {
		if !isStream(path) {
			continue
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if paths[i], err = p.temp.write("stream-*", content); err != nil {
			return err
		}
	}
	return p.files.Replace(paths)
}

func (p *project) copyStdin() error {
	content, err := io.ReadAll(os.Stdin)
	if err != nil {
		return err
	}
	p.stdin = content
	return p.rewindStdin()
}

// rewindStdin replaces standard input with a pipe that delivers the compose file again. compose-go reads os.Stdin.
func (p *project) rewindStdin() error {
	if p.stdin == nil {
		return nil
	}
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	os.Stdin = r
	go func() {
		defer w.Close()
		_, _ = w.Write(p.stdin) // the reader is never closed
	}()
	return nil
}
