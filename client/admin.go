package client

import (
	"context"
	"errors"
	"io"

	accesspb "github.com/muster/muster/proto/access/v1"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/page"
)

// ListUsers returns all users, ordered by name.
func ListUsers(ctx context.Context, users accesspb.UserServiceClient) ([]*clusterpb.User, error) {
	return page.All(func(token string) ([]*clusterpb.User, string, error) {
		r, err := users.ListUsers(ctx, &accesspb.ListUsersRequest{PageToken: token})
		return r.GetUsers(), r.GetNextPageToken(), err
	})
}

// ListBackups returns the cluster's backups at the destination of its schedule, in no particular order. While it
// waits for a leader, it writes a notice to notices, which may be nil.
func ListBackups(ctx context.Context, backups backuppb.BackupServiceClient, notices io.Writer) (files []*backuppb.File, _ error) {
	err := AwaitLeader(ctx, notices, func() error {
		files = nil
		stream, err := backups.ListBackups(ctx, &backuppb.ListBackupsRequest{})
		for err == nil {
			var r *backuppb.ListBackupsResponse
			r, err = stream.Recv()
			files = append(files, r.GetFiles()...)
		}
		return err
	})
	if !errors.Is(err, io.EOF) {
		return nil, err
	}
	return files, nil
}
