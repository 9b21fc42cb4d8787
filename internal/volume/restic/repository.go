package restic

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/s3"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/backup"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// These paths are part of restic's documented repository format.
const (
	configFile   = "config"
	keysDir      = "keys/"
	indexDir     = "index/"
	locksDir     = "locks/"
	snapshotsDir = "snapshots/"
)

var errNoRepository = fmt.Errorf("it does not exist: %w", errdefs.ErrNotFound)

// repository is a validated repository.
type repository struct {
	program *Program
	// location is the value of restic's --repo. It contains no secret.
	location string
	// shared is a directory that only the leader creates, so a node without it has not mounted the destination.
	shared       string
	options, env []string
	files        files
	// privateCache gives each process an empty cache, which is removed afterwards.
	privateCache bool
}

// files accesses a repository's files without restic. Names are relative to the repository.
type files interface {
	// list returns the names that start with prefix. It does not descend into directories.
	list(ctx context.Context, prefix string) ([]string, error)
	// create stores an empty file durably.
	create(ctx context.Context, name string) error
	remove(ctx context.Context, name string) error
}

// Location returns a repository in the syntax of restic's --repo, and the other flags that restic needs to reach it.
func Location(r *nodepb.Repository) (location string, flags []string, err error) {
	repo, err := new(Program).repository(r)
	if err != nil {
		return "", nil, err
	}
	return repo.location, repo.options, nil
}

func (p *Program) repository(r *nodepb.Repository) (*repository, error) {
	spec := r.GetSpec()
	name, prefix, isS3 := backup.S3Location(spec.GetDestination())
	repo := &repository{program: p, env: []string{"RESTIC_PASSWORD=" + r.GetPassword()}}
	switch {
	case !fs.ValidPath(r.GetPath()):
		return nil, errtext.Invalidf("repository path %s: use a path below the destination", text.Quote(r.GetPath()))
	case r.GetPassword() == "":
		return nil, errtext.Invalidf("the repository's password is empty")
	case filepath.IsAbs(spec.GetDestination()):
		repo.location = filepath.Join(spec.GetDestination(), r.GetPath())
		repo.files = directory(repo.location)
		top, _, _ := strings.Cut(r.GetPath(), "/")
		repo.shared = filepath.Join(spec.GetDestination(), top)
		return repo, nil
	case !isS3:
		return nil, errtext.Invalidf("destination %s: use an absolute directory or s3://BUCKET[/PREFIX]", text.Quote(spec.GetDestination()))
	}
	if err := backup.ValidateS3(spec, "store the access key in a secret"); err != nil {
		return nil, err
	}
	key, err := s3.ParseKey(r.GetS3Key()) // without a key, restic would use the host's cloud credentials
	if err != nil {
		return nil, errtext.Invalidf("S3 access key: %w", err)
	}
	direct := s3.Bucket{
		Transport: http.DefaultTransport, Name: name, Key: key,
		Endpoint: spec.GetS3Endpoint(), Region: spec.GetS3Region(), VirtualHosted: spec.GetS3VirtualHosted(),
	}
	b := direct.Resolved()
	lookup := "path"
	if b.VirtualHosted {
		lookup = "dns"
	}
	repo.location = "s3:" + b.Endpoint + "/" + name + "/" + prefix + r.GetPath()
	repo.options = []string{"--option=s3.region=" + b.Region, "--option=s3.bucket-lookup=" + lookup}
	repo.env = append(repo.env, key.Environment()...)
	repo.files = bucket{direct, prefix + r.GetPath() + "/"}
	return repo, nil
}

// probe checks that the repository is reachable and initialized. It fails within seconds where restic would retry for
// 15 minutes, such as for a refused connection or a missing bucket.
func (r *repository) probe(ctx context.Context) error {
	names, err := r.list(ctx, configFile)
	if err != nil || slices.Contains(names, configFile) {
		return err
	}
	for _, dir := range []string{snapshotsDir, indexDir} {
		names, err := r.list(ctx, dir)
		if err != nil {
			return err
		}
		if len(names) > 0 {
			return fmt.Errorf(`it is damaged: the file "config" is missing: put the file back, or move the repository away: %w`, errdefs.ErrDataLoss)
		}
	}
	return errNoRepository
}

// ensure initializes the repository if it does not exist.
func (r *repository) ensure(ctx context.Context) error {
	if err := r.probe(ctx); !errors.Is(err, errNoRepository) {
		return err
	}
	if r.shared != "" {
		if _, err := os.Stat(r.shared); err != nil {
			return fmt.Errorf("the directory is not shared with this node: mount it on all nodes, or use S3: %w", errdefs.ErrFailedPrecondition)
		}
	}
	// An interrupted initialization leaves a key that protects nothing, and that makes restic reject the next one.
	keys, err := r.list(ctx, keysDir)
	if err != nil {
		return err
	}
	for _, name := range keys {
		if err := r.remove(ctx, name); err != nil {
			return err
		}
	}
	return r.run(ctx, command{args: []string{"init"}})
}

func (r *repository) list(ctx context.Context, prefix string) ([]string, error) {
	var names []string
	err := r.withTimeout(ctx, func(ctx context.Context) (err error) {
		names, err = r.files.list(ctx, prefix)
		return err
	})
	if err != nil {
		return nil, err
	}
	return names, nil
}

func (r *repository) remove(ctx context.Context, name string) error {
	return r.withTimeout(ctx, func(ctx context.Context) error { return r.files.remove(ctx, name) })
}

// withTimeout limits the time of one request. f may outlive the call, because I/O on a dead NFS mount ignores ctx.
func (r *repository) withTimeout(ctx context.Context, f func(context.Context) error) error {
	limit := r.program.stall / 2
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("it did not respond within %s", limit))
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- f(ctx) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

type directory string

func (d directory) list(_ context.Context, prefix string) (names []string, err error) {
	dir, start := path.Split(prefix)
	entries, err := os.ReadDir(filepath.Join(string(d), dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), start) {
			names = append(names, dir+e.Name())
		}
	}
	return names, err
}

func (d directory) create(_ context.Context, name string) error {
	file := filepath.Join(string(d), name)
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	if err := atomicfile.Write(file, nil); err != nil {
		return err
	}
	return atomicfile.SyncDir(string(d))
}

func (d directory) remove(_ context.Context, name string) error {
	return os.Remove(filepath.Join(string(d), name))
}

type bucket struct {
	s3     s3.Bucket
	prefix string
}

func (b bucket) list(ctx context.Context, prefix string) (names []string, err error) {
	objects, err := b.s3.List(ctx, b.prefix+prefix)
	for _, o := range objects {
		names = append(names, strings.TrimPrefix(o.Key, b.prefix))
	}
	return names, err
}

func (b bucket) create(ctx context.Context, name string) error {
	return b.s3.Put(ctx, b.prefix+name, nil)
}

func (b bucket) remove(ctx context.Context, name string) error {
	return b.s3.Delete(ctx, b.prefix+name)
}
