package backups

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/internal/s3"
	"github.com/muster/muster/proto/backup"
	"github.com/muster/muster/raftstore/state"
)

const (
	// requestTimeout is the timeout for one request to a destination. For an upload, it is extended by
	// the transfer time at slowestRate, which is in bytes per second.
	requestTimeout = time.Minute
	slowestRate    = 64 << 10
)

// destination stores files. Each method returns within a time limit.
type destination interface {
	// list returns the files whose names start with prefix.
	list(ctx context.Context, prefix string) ([]file, error)
	// has reports whether a file exists. The name may contain slashes.
	has(ctx context.Context, name string) (bool, error)
	// put stores a file atomically.
	put(ctx context.Context, name string, data []byte) error
	// remove deletes a file if it exists.
	remove(ctx context.Context, name string) error
}

// withTimeout returns a context with the timeout for a request that sends size bytes. The "target" argument names the peer
// in the timeout error.
func withTimeout(ctx context.Context, target string, size int) (context.Context, context.CancelFunc) {
	limit := requestTimeout + time.Duration(size/slowestRate)*time.Second
	return context.WithTimeoutCause(ctx, limit, fmt.Errorf("%s did not respond within %s", target, limit))
}

func (s *Scheduler) destinationOf(st *state.State) (destination, error) {
	spec := st.Cluster().GetBackups().GetSpec()
	name, prefix, isS3 := backup.S3Location(spec.GetDestination())
	if !isS3 {
		return directory{spec.GetDestination(), &s.disks}, nil
	}
	content, _ := state.BackupSecret(st, spec) // cannot fail: the secret cannot be removed while it is in use
	key, err := s3.ParseKey(content)
	if err != nil {
		return nil, fmt.Errorf("secret %s contains no access key: %w", spec.GetS3Secret(), err)
	}
	return bucket{s3.Bucket{
		Transport: s.web, Endpoint: spec.GetS3Endpoint(), Region: spec.GetS3Region(), VirtualHosted: spec.GetS3VirtualHosted(), Name: name, Key: key,
	}, prefix}, nil
}

// bucket is a destination on an S3 server.
type bucket struct {
	s3     s3.Bucket
	prefix string
}

func (b bucket) list(ctx context.Context, prefix string) (files []file, err error) {
	ctx, cancel := withTimeout(ctx, "the server", 0)
	defer cancel()
	objects, err := b.s3.List(ctx, b.prefix+prefix)
	for _, o := range objects {
		if name, ok := strings.CutPrefix(o.Key, b.prefix); ok && !strings.Contains(name, "/") {
			files = append(files, file{name, o.Size})
		}
	}
	return files, b.explain(err)
}

func (b bucket) has(ctx context.Context, name string) (bool, error) {
	ctx, cancel := withTimeout(ctx, "the server", 0)
	defer cancel()
	objects, err := b.s3.List(ctx, b.prefix+name)
	return slices.ContainsFunc(objects, func(o s3.Object) bool { return o.Key == b.prefix+name }), b.explain(err)
}

func (b bucket) put(ctx context.Context, name string, data []byte) error {
	ctx, cancel := withTimeout(ctx, "the server", len(data))
	defer cancel()
	return b.explain(b.s3.Put(ctx, b.prefix+name, data))
}

func (b bucket) remove(ctx context.Context, name string) error {
	ctx, cancel := withTimeout(ctx, "the server", 0)
	defer cancel()
	return b.explain(b.s3.Delete(ctx, b.prefix+name))
}

// explain adds the remedy for a rejected access key.
func (b bucket) explain(err error) error {
	if !s3.IsDenied(err) && !s3.IsKeyRejected(err) {
		return err
	}
	destination := strings.TrimSuffix("s3://"+b.s3.Name+"/"+b.prefix, "/")
	return fmt.Errorf(`%w; to replace the key, export it and run "muster backup setup %s"`, err, destination)
}
