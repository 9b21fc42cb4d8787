package inside

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/volume/archive"
	"github.com/muster/muster/proto/call"
	insidepb "github.com/muster/muster/proto/inside/v1"
)

type copyOptions struct{ keepOwners, follow, quiet bool }

func newCopyCommand(env *command.Env) *cobra.Command {
	var opts copyOptions
	cmd := &cobra.Command{
		Use:   "cp [OPTIONS] SOURCE DESTINATION",
		Short: "Copy files into or out of a task",
		Long: "Copy a file or a directory into or out of a task, or from one task to another. SOURCE and DESTINATION are " +
			"TARGET:PATH, a local path, or - for a tar archive on standard input or output. " +
			"DIRECTORY/. copies the contents of a directory.\n\n" + targetHelp,
		Args: command.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			copied, err := runCopy(cmd.Context(), env, parseLocation(args[0]), parseLocation(args[1]), opts)
			if err == nil && env.Screen != nil && !opts.quiet && args[1] != "-" {
				fmt.Fprintf(env.Err, "Copied %s to %s\n", human.Size(copied), command.Printable(args[1]))
			}
			return err
		},
	}
	flags.On(cmd.Flags(), &opts.keepOwners, "archive", "a", "keep the numeric owners and groups of the files")
	flags.On(cmd.Flags(), &opts.follow, "follow-link", "L", "follow a symbolic link at SOURCE")
	flags.On(cmd.Flags(), &opts.quiet, "quiet", "q", "do not print the copied size on a terminal")
	return cmd
}

// location is an argument of cp. A local path has no target.
type location struct{ target, path string }

// parseLocation parses [TARGET[:CONTAINER]:]PATH. A colon is part of the path if it follows a slash
// or a Windows drive letter. A local path is returned with forward slashes.
func parseLocation(arg string) location {
	head, _, _ := strings.Cut(arg, "/")
	at := strings.LastIndex(head, ":")
	if at < 1 || strings.HasPrefix(arg, ".") || filepath.IsAbs(arg) {
		return location{path: filepath.ToSlash(arg)}
	}
	return location{arg[:at], arg[at+1:]}
}

func (l location) isStream() bool { return l == location{path: "-"} }

// runCopy returns the size of the transferred archive.
func runCopy(ctx context.Context, env *command.Env, src, dst location, opts copyOptions) (int64, error) {
	switch {
	case src.path == "" || dst.path == "":
		return 0, command.Misusef("a path is empty: use TARGET:PATH, PATH or -")
	case src.target == "" && dst.target == "":
		return 0, command.Misusef("neither %q nor %q is in a task: use TARGET:PATH", src.path, dst.path)
	case dst.isStream() && env.Width > 0:
		return 0, command.Misusef("standard output is a terminal: redirect it, or specify a path")
	}
	from, err := treeOf(call.Intend(ctx, insidepb.InsideService_ReadArchive_FullMethodName), env, src, anyTask)
	if err != nil {
		return 0, err
	}
	if dst.isStream() {
		return 0, from.pack(ctx, env.Out, src.path, nameOf(src.path), opts.follow)
	}
	to, err := treeOf(call.Intend(ctx, insidepb.InsideService_WriteArchive_FullMethodName), env, dst, exactTask)
	if err != nil {
		return 0, err
	}
	in, at := &counter{Reader: env.In}, destination{dst.path, "."}
	if !src.isStream() {
		if at, err = locate(ctx, from, to, src.path, dst.path, opts.follow); err != nil {
			return 0, err
		}
		r, w := io.Pipe()
		defer r.Close()
		go func() { _ = w.CloseWithError(from.pack(ctx, w, src.path, at.name, opts.follow)) }()
		in.Reader = r
	}
	unpackOpts := archive.UnpackOptions{KeepOwners: opts.keepOwners}
	// Confine the extraction, because neither a container nor its node is trusted.
	if src.target != "" {
		unpackOpts.Confine = at.name
	}
	err = to.unpack(ctx, in, at.dir, unpackOpts)
	return in.n, err
}

// destination is where a copy is written: dir/name. If name is ".", the source's contents are copied
// directly into dir.
type destination struct{ dir, name string }

// locate determines where src is copied to. It follows the rules of "docker cp", which are those of "cp -a".
func locate(ctx context.Context, from, to tree, src, dst string, follow bool) (destination, error) {
	source, err := from.stat(ctx, src, follow)
	if err != nil {
		return destination{}, err
	}
	if source.IsDir() && copiesIntoItself(from, to, src, dst) {
		return destination{}, command.Misusef("cannot copy the directory %q into itself, to %q", src, dst)
	}
	// Do not follow a symlink at a local destination: an earlier copy from a container may have created the symlink.
	_, isLocal := to.(localTree)
	mode, err := to.stat(ctx, dst, !isLocal)
	missing := errdefs.IsNotFound(err) || errors.Is(err, fs.ErrNotExist)
	switch {
	case err != nil && (!missing || !source.IsDir() && strings.HasSuffix(dst, "/")):
		return destination{}, err
	case mode&fs.ModeSymlink != 0:
		return destination{}, fmt.Errorf("%q is a symbolic link: remove it, or use %q to copy into the directory that it points to", dst, dst+"/")
	case mode.IsDir():
		return destination{dst, nameOf(src)}, nil
	case !mode.IsRegular():
		return destination{}, fmt.Errorf("%q is neither a regular file nor a directory: use - for standard output", dst)
	case source.IsDir() && !missing:
		return destination{}, fmt.Errorf("cannot copy the directory %q to the file %q", src, dst)
	}
	dir, name := path.Split(strings.TrimRight(dst, "/"))
	return destination{cmp.Or(dir, "."), name}, nil
}

// copiesIntoItself reports whether a copy would read its own output.
func copiesIntoItself(from, to tree, src, dst string) bool {
	a, _ := from.(remoteTree)
	b, _ := to.(remoteTree)
	parent := strings.TrimSuffix(path.Join("/", src), "/") + "/"
	return a.GetContainerId() == b.GetContainerId() && strings.HasPrefix(path.Join("/", dst)+"/", parent)
}

// nameOf returns the name of a source in the destination directory.
func nameOf(src string) string {
	if name := path.Base(src); name != "/" && name != ".." {
		return name
	}
	return "."
}

// counter counts the bytes that are read.
type counter struct {
	io.Reader
	n int64
}

func (c *counter) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.n += int64(n)
	return n, err
}
