// Package backupstore reads the destination of scheduled backups on the client, without a cluster.
package backupstore

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/cli/backupfile"
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/lineage"
	"github.com/muster/muster/proto/backup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// FileHelp describes the names that [Options.Open] accepts.
const FileHelp = "FILE may also be s3://BUCKET/KEY.age. A directory or s3://BUCKET[/PREFIX] selects the newest scheduled backup there. " +
	"If several copies of the cluster have stored backups there at the same time, you must choose one."

// maxClustersNamed limits the cluster IDs in an error message.
const maxClustersNamed = 5

// File is a scheduled backup.
type File = lineage.File

// List returns the backups of all clusters in a directory or at s3://BUCKET[/PREFIX].
func (o *Options) List(ctx context.Context, env *command.Env, destination string) ([]File, error) {
	if !isS3(destination) {
		if err := o.CheckUnused(); err != nil {
			return nil, err
		}
		return listDirectory(backupfile.Path(env, destination))
	}
	return inBucket(o, env, destination, func(l location) ([]File, error) { return l.list(ctx) })
}

func listDirectory(dir string) ([]File, error) {
	entries, err := os.ReadDir(dir)
	sizes := make(map[string]int64)
	for _, e := range entries {
		if info, err := e.Info(); err == nil { // an error means that the file was just deleted
			sizes[e.Name()] = info.Size()
		}
	}
	return lineage.Files(sizes), err
}

// Open is like [backupfile.Decryption.Open], but name may also be an object in S3. If name is a directory or a
// prefix in S3, Open selects the newest backup there and prints its name on standard error.
func (o *Options) Open(ctx context.Context, env *command.Env, keys *backupfile.Decryption, name string) (io.ReadCloser, error) {
	if isS3(name) {
		data, err := o.download(ctx, env, name)
		if err != nil {
			return nil, err
		}
		archive, err := keys.Decrypt(ctx, env, bytes.NewReader(data))
		return io.NopCloser(archive), err
	}
	if err := o.CheckUnused(); err != nil {
		return nil, err
	}
	dir := backupfile.Path(env, name)
	if info, err := os.Stat(dir); err == nil && info.IsDir() && name != "" && name != backupfile.Stdio {
		files, err := listDirectory(dir)
		if err != nil {
			return nil, err
		}
		file, err := newest(ctx, env, name, files)
		if err != nil {
			return nil, err
		}
		name += "/" + file
	}
	return keys.Open(ctx, env, name)
}

// Origin returns the directory or the S3 prefix from which Open has read a backup, and the access key that it used. The
// result is nil for standard input.
func (o *Options) Origin(env *command.Env, name string) (origin *clusterpb.BackupSpec, key []byte) {
	if _, prefix, ok := backup.S3Location(name); ok {
		origin = proto.CloneOf(&o.server)
		if strings.HasSuffix(prefix, backup.FileSuffix+"/") {
			origin.Destination = name[:strings.LastIndex(strings.TrimRight(name, "/"), "/")]
		}
		return origin, o.keyText
	}
	dir, err := filepath.Abs(backupfile.Path(env, name))
	if err != nil || name == backupfile.Stdio {
		return nil, nil
	}
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		dir = filepath.Dir(dir)
	}
	return &clusterpb.BackupSpec{Destination: dir}, nil
}

// newest returns the name of the newest backup among the ordered files of a destination. A forked history needs the
// user's choice.
func newest(ctx context.Context, env *command.Env, destination string, files []File) (string, error) {
	var clusters []string
	for _, f := range files {
		clusters = append(clusters, f.ClusterID)
	}
	switch clusters = slices.Compact(clusters); {
	case len(clusters) == 0:
		return "", command.Misusef("%s contains no scheduled backup: specify a file whose name ends in %s", destination, backup.FileSuffix)
	case len(clusters) > 1:
		return "", command.Misusef(`%s contains backups of several clusters (%s): specify a file that "muster swarm backup ls %[1]s" lists`,
			destination, text.List(clusters, maxClustersNamed))
	}
	heads := lineage.Heads(lineage.Lines(files))
	if len(heads) > 1 {
		return choose(ctx, env, destination, heads)
	}
	name := heads[0].Newest().String()
	fmt.Fprintf(env.Err, "Using the newest backup, %s.\n", name)
	return name, nil
}
