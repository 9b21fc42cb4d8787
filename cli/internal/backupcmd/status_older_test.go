package backupcmd

import (
	"context"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/cli/command"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// olderLeader has no BackupStatusService, and serves a viewer. Of its volumes, only "saved" has a backup.
type olderLeader struct{}

func (olderLeader) Invoke(_ context.Context, _ string, _, response any, _ ...grpc.CallOption) error {
	switch r := response.(type) {
	case *backuppb.ListExposuresResponse:
		return errdefs.ErrNotImplemented
	case *backuppb.ListUnprotectedResponse:
		return errdefs.ErrPermissionDenied
	case *controlpb.GetClusterResponse:
		r.Cluster = &clusterpb.Cluster{Backups: &clusterpb.BackupSchedule{LastSuccess: &clusterpb.BackupAttempt{Name: "file", At: timestamppb.Now()}}}
	case *controlpb.ListVolumesResponse:
		for _, name := range []string{"saved", "gone"} {
			r.Volumes = append(r.Volumes, &controlpb.VolumeView{
				Volume:  &clusterpb.Volume{Spec: &clusterpb.VolumeSpec{Name: name}},
				Holders: []*controlpb.VolumeHolder{{Volume: &clusterpb.NodeVolume{}}},
				Backup:  &clusterpb.BackupStatus{LastSuccess: &clusterpb.BackupAttempt{At: timestamppb.Now()}},
			})
		}
	}
	return nil
}

func (olderLeader) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return new(backupList), nil
}

type backupList struct {
	grpc.ClientStream
	name string
}

func (l *backupList) SendMsg(request any) error {
	l.name = request.(*backuppb.ListVolumeBackupsRequest).GetName()
	return nil
}

func (*backupList) CloseSend() error { return nil }

func (l *backupList) RecvMsg(response any) error {
	if l.name != "saved" {
		return io.EOF
	}
	l.name = ""
	b := &nodepb.RepositoryBackup{Id: "a", At: timestamppb.Now(), SizeBytes: 1}
	response.(*backuppb.ListVolumeBackupsResponse).Backups = []*backuppb.VolumeBackup{{Backup: b}}
	return nil
}

func TestStatusOfAnOlderLeader(t *testing.T) {
	var out strings.Builder
	env := &command.Env{Out: &out, Err: io.Discard, Now: time.Now, Control: func() (grpc.ClientConnInterface, error) { return olderLeader{}, nil }}
	cmd := newStatusCommand(env)
	cmd.SetArgs([]string{"--exit-code"})
	cmd.SetOut(io.Discard)
	cmd.SetErr(io.Discard)
	if err := cmd.ExecuteContext(t.Context()); err == nil || err.Error() != "not protected: volume gone" {
		t.Errorf("got %v", err)
	}
	if !regexp.MustCompile(`(?s)state +changes since.*saved +changes since.*gone +everything`).MatchString(out.String()) {
		t.Errorf("got:\n%s", &out)
	}
}
