package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/muster/muster/internal/programs"
)

// builder is one run of the command.
type builder struct {
	options
	out io.Writer
	// root is the top directory of the clone.
	root string
	// staging has the layout of the prefix. Nothing is installed until all programs are there.
	staging string
	// overlay is the file for Go's -overlay flag.
	overlay string
}

// platform is a value of GOOS and GOARCH.
type platform struct{ os, arch string }

func (p platform) String() string { return p.os + "/" + p.arch }

func thisComputer() platform { return platform{runtime.GOOS, runtime.GOARCH} }

// target is one program for one platform.
type target struct {
	programs.Program
	platform platform
	// path is relative to the prefix.
	path string
}

// plan lists the servers' programs, and then the client's.
func plan(client platform, arches []string) (targets []target) {
	for _, arch := range arches {
		for _, p := range programs.All() {
			targets = append(targets, target{p, platform{"linux", arch}, filepath.Join(programs.ServerDir(arch), p.Name)})
		}
	}
	for _, p := range programs.All() {
		if p.Client {
			targets = append(targets, target{p, client, clientPath(client, p.Name)})
		}
	}
	return targets
}

func clientPath(client platform, name string) string {
	dir := filepath.Join("lib", "muster")
	if name == programs.Muster {
		dir = "bin"
	}
	if client.os == "windows" {
		name += ".exe"
	}
	return filepath.Join(dir, name)
}

func (b *builder) printf(format string, args ...any) { _, _ = fmt.Fprintf(b.out, format+"\n", args...) }

func (b *builder) run(ctx context.Context) error {
	if err := b.locate(ctx); err != nil {
		return err
	}
	if err := b.createStaging(); err != nil {
		return fmt.Errorf("cannot install into %s: %w; choose another directory with --prefix", b.prefix, err)
	}
	defer os.RemoveAll(b.staging)
	if b.version == "" {
		b.version = b.sourceVersion(ctx, time.Now())
	}
	if _, err := exec.LookPath("ssh"); err != nil && len(b.arches) > 0 {
		b.printf("warning: ssh is not on PATH, and muster needs it to set up servers: install the OpenSSH client")
	}
	targets := plan(thisComputer(), b.arches)
	b.printf("Downloading the Go modules")
	if err := b.prepareSources(ctx, targets); err != nil {
		return err
	}
	if err := b.stageRunc(ctx); err != nil {
		return err
	}
	if err := b.compileAll(ctx, targets); err != nil {
		return err
	}
	if err := b.install(targets); err != nil {
		return fmt.Errorf("install into %s: %w", b.prefix, err)
	}
	b.report()
	return nil
}

// locate finds the clone and the prefix.
func (b *builder) locate(ctx context.Context) error {
	if _, err := exec.LookPath("go"); err != nil {
		return errors.New("go is not on PATH: install it from https://go.dev/doc/install")
	}
	output, err := b.goOutput(ctx, thisComputer(), ".", "env", "GOMOD", "GOPATH")
	if err != nil {
		return err
	}
	goMod, goPath, _ := strings.Cut(output, "\n")
	b.root = filepath.Dir(goMod)
	for _, p := range programs.All() {
		if _, err := os.Stat(filepath.Join(b.root, p.Module, "go.mod")); err != nil {
			return fmt.Errorf("run the command in the top directory of a complete clone of muster: %w", err)
		}
	}
	if dirs := filepath.SplitList(goPath); b.prefix == "" && len(dirs) > 0 {
		b.prefix = dirs[0]
	}
	if b.prefix == "" {
		return errors.New("GOPATH is not set: specify a directory with --prefix")
	}
	// Shells leave the tilde of --prefix=~/.local as it is, and so does PowerShell in any argument.
	if first, rest, _ := strings.Cut(filepath.ToSlash(b.prefix), "/"); first == "~" {
		home, err := os.UserHomeDir()
		if err != nil {
			return err
		}
		b.prefix = filepath.Join(home, rest)
	}
	b.prefix, err = filepath.Abs(b.prefix)
	return err
}

// goOutput runs Go in a directory of the clone, and returns its trimmed output. It overrides the user's settings that
// would change a program, such as a GOAMD64 that a server's CPU does not support.
func (b *builder) goOutput(ctx context.Context, p platform, dir string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = filepath.Join(b.root, dir)
	cmd.Env = append(cmd.Environ(), "GOOS="+p.os, "GOARCH="+p.arch, "GOAMD64=v1", "GOARM64=v8.0", "CGO_ENABLED=0", "GOWORK=off", "GOFLAGS="+programs.GoFlags)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("go %s in %s: %w\n%s", args[0], cmd.Dir, err, bytes.TrimSpace(stderr.Bytes()))
	}
	return strings.TrimSpace(string(output)), err
}

// compileAll builds a program once if the client and the servers have the same platform.
func (b *builder) compileAll(ctx context.Context, targets []target) error {
	built := make(map[string]string)
	for _, t := range targets {
		name, to := t.Name+" for "+t.platform.String(), filepath.Join(b.staging, t.path)
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			return err
		}
		if from, ok := built[name]; ok {
			if err := linkOrCopy(from, to); err != nil {
				return err
			}
			continue
		}
		b.printf("Compiling %s", name)
		// Go keeps an output file that is up to date. It replaces any other, and never writes into it.
		_ = os.Link(filepath.Join(b.prefix, t.path), to)
		if err := b.compile(ctx, t, to); err != nil {
			return err
		}
		built[name] = to
	}
	return nil
}

func (b *builder) compile(ctx context.Context, t target, to string) (err error) {
	version := b.version
	if t.VersionOf != "" {
		if version, err = b.goOutput(ctx, t.platform, t.Module, "list", "-m", "-f", "{{.Version}}", t.VersionOf); err != nil {
			return err
		}
	}
	_, err = b.goOutput(ctx, t.platform, t.Module, "build", "-overlay", b.overlay, "-tags", t.Tags, "-ldflags", t.LinkerFlags(version), "-o", to, t.Package)
	return err
}
