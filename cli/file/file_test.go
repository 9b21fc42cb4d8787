package file_test

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/testing/protocmp"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/cli/clitest"
	"github.com/muster/muster/cli/command"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

const (
	secret = clusterpb.FileKind_FILE_KIND_SECRET
	config = clusterpb.FileKind_FILE_KIND_CONFIG
)

// managers is a fake API server with one config and two secrets, "key" and "db".
type managers struct {
	controlpb.UnimplementedFileServiceServer

	created *controlpb.CreateFileRequest
	updated *controlpb.UpdateFileRequest
	removed []string
}

func serve(t *testing.T) (*managers, clitest.Daemon) {
	t.Helper()
	m := new(managers)
	return m, clitest.Serve(t, func(r grpc.ServiceRegistrar) { controlpb.RegisterFileServiceServer(r, m) })
}

func storedFile(kind clusterpb.FileKind, name string) *controlpb.FileView {
	at := timestamppb.New(clitest.Now().Add(-time.Hour))
	return &controlpb.FileView{
		File: &clusterpb.File{
			Id: strings.Repeat(name[:1], 25), Version: 7, CreatedAt: at, UpdatedAt: at,
			Spec:      &clusterpb.FileSpec{Kind: kind, Name: name, Labels: map[string]string{"of": name}},
			Revisions: []*clusterpb.FileRevision{{Number: 1, CreatedAt: at}, {Number: 2, CreatedAt: at}},
		},
		Users: []*controlpb.FileUser{{Name: "app", Revision: 1, Tasks: 3}, {Name: "web", Revision: 2}},
	}
}

// ListFiles returns an unsorted list.
func (*managers) ListFiles(_ context.Context, r *controlpb.ListFilesRequest) (*controlpb.ListFilesResponse, error) {
	if r.GetKind() == config {
		return &controlpb.ListFilesResponse{Files: []*controlpb.FileView{storedFile(config, "nginx.conf")}}, nil
	}
	return &controlpb.ListFilesResponse{Files: []*controlpb.FileView{storedFile(secret, "key"), storedFile(secret, "db")}}, nil
}

// GetFile serves one secret and one config.
func (*managers) GetFile(_ context.Context, r *controlpb.GetFileRequest) (*controlpb.GetFileResponse, error) {
	switch {
	case r.GetKind() == config && r.GetFile() == "nginx.conf":
		return &controlpb.GetFileResponse{File: storedFile(config, "nginx.conf"), Content: []byte("listen 80;\n")}, nil
	case r.GetKind() == secret && r.GetFile() == "key":
		return &controlpb.GetFileResponse{File: storedFile(secret, "key")}, nil
	}
	return nil, errdefs.ErrNotFound.WithMessage("no file")
}

// CreateFile records the request.
func (m *managers) CreateFile(_ context.Context, r *controlpb.CreateFileRequest) (*controlpb.CreateFileResponse, error) {
	m.created = r
	return &controlpb.CreateFileResponse{File: &controlpb.FileView{File: &clusterpb.File{Id: "f1"}}}, nil
}

// UpdateFile records the request. In its response, one task of zoo already has the new content.
func (m *managers) UpdateFile(_ context.Context, r *controlpb.UpdateFileRequest) (*controlpb.UpdateFileResponse, error) {
	m.updated = r
	f := storedFile(r.GetKind(), r.GetFile())
	f.Users = append(f.Users, &controlpb.FileUser{ServiceId: "z", Name: "zoo", Revision: 1, Tasks: 2}, &controlpb.FileUser{ServiceId: "z", Name: "zoo", Revision: 2, Tasks: 1})
	return &controlpb.UpdateFileResponse{File: f}, nil
}

// RemoveFile records the request.
func (m *managers) RemoveFile(_ context.Context, r *controlpb.RemoveFileRequest) (*controlpb.RemoveFileResponse, error) {
	m.removed = append(m.removed, r.GetFile())
	return &controlpb.RemoveFileResponse{Id: r.GetFile()}, nil
}

func TestCreateAndUpdate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "content")
	if err := os.WriteFile(path, []byte("from a file\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m, d := serve(t)
	r := d.RunWith(t, "from a pipe", "secret", "create", "-l", "a=1", "--label", "b", "key", "-")
	want := &controlpb.CreateFileRequest{
		Spec: &clusterpb.FileSpec{Kind: secret, Name: "key", Labels: map[string]string{"a": "1", "b": ""}}, Content: []byte("from a pipe"),
	}
	if diff := cmp.Diff(want, m.created, protocmp.Transform()); diff != "" || r.Out != "f1\n" {
		t.Errorf("%+v (-want +got):\n%s", r, diff)
	}
	r = d.Run(t, "config", "update", "nginx.conf", path)
	update := &controlpb.UpdateFileRequest{Kind: config, File: "nginx.conf", Content: []byte("from a file\n")}
	if diff := cmp.Diff(update, m.updated, protocmp.Transform()); diff != "" || r.Out != "nginx.conf\n" || r.Err != "rolling out revision 2 to the tasks of web, zoo\n" {
		t.Errorf("%+v (-want +got):\n%s", r, diff)
	}
}

// TestUsageErrors checks that usage errors are detected before any RPC and do not reveal the content.
func TestUsageErrors(t *testing.T) {
	for line, want := range map[string]string{
		"secret create key":            `"muster secret create" requires 2 arguments`,
		"secret create a/b -":          `secret name "a/b": use 1 to 64 letters`,
		"secret create key -":          "secret key is too large: at most 500 KiB are allowed",
		"secret update key /no/such":   "read the secret: open /no/such: no such file or directory",
		"config create key /":          "is a directory",
		"secret create -d vault key -": "secret key gets its content from driver vault: content cannot be specified",
	} {
		r := clitest.Nobody().RunWith(t, strings.Repeat("s3cret", 100<<10), strings.Fields(line)...)
		if r.Status == command.ExitOK || !strings.Contains(r.Err, want) || strings.Count(r.Err, "\n") != 1 || strings.Contains(r.Err, "s3cret") {
			t.Errorf("%s: %+v, want %q", line, r, want)
		}
	}
}

func TestShow(t *testing.T) {
	m, d := serve(t)
	for line, want := range map[string]string{
		"secret ls": "ID NAME REVISION CREATED UPDATED SERVICES\n" +
			"ddddddddddddddddddddddddd db 2 about an hour ago about an hour ago app (revision 1), web\n" +
			"kkkkkkkkkkkkkkkkkkkkkkkkk key 2 about an hour ago about an hour ago app (revision 1), web\n",
		"secret ls -q -f name=d":                                                                      "ddddddddddddddddddddddddd\n",
		"secret ls -f label=of=key --format {{.Name}}{{.Driver}}":                                     "key\n",
		"config ls --format {{.Name}}/{{.CreatedAt}}/{{.Labels}}":                                     "nginx.conf/2026-01-02T02:04:05Z/of=nginx.conf\n",
		"secret inspect -f {{.Spec.Name}}/{{.Spec.Data}}{{range.Revisions}}/{{.Services}}{{end}} key": "key/[]/[app]/[web]\n",
		"config inspect --pretty nginx.conf": "ID: nnnnnnnnnnnnnnnnnnnnnnnnn\nName: nginx.conf\nLabels:\n of=nginx.conf\n" +
			"Created: about an hour ago\nUpdated: about an hour ago\nRevision: 2\nServices:\n app: revision 1, tasks: 3\n web: revision 2, tasks: 0\nData:\nlisten 80;\n\n",
		"secret rm key db": "key\ndb\n",
	} {
		r := d.Run(t, strings.Fields(line)...)
		var lines []string
		for l := range strings.Lines(r.Out) {
			lines = append(lines, strings.Repeat(" ", len(l)-len(strings.TrimLeft(l, " ")))+strings.Join(strings.Fields(l), " ")+"\n")
		}
		if got := strings.Join(lines, ""); r.Status != command.ExitOK || got != want {
			t.Errorf("%s: %s\n%s\nwant:\n%s", line, r.Err, got, want)
		}
	}
	if got := strings.Join(m.removed, " "); got != "key db" {
		t.Errorf("removed %s", got)
	}
	var list []swarm.Config
	r := d.Run(t, "config", "inspect", "nginx.conf")
	if err := json.Unmarshal([]byte(r.Out), &list); err != nil || string(list[0].Spec.Data) != "listen 80;\n" || list[0].Version.Index != 7 {
		t.Errorf("Docker reads %+v, %v", list, err)
	}
}

func TestCompletion(t *testing.T) {
	_, d := serve(t)
	for line, want := range map[string]string{
		"secret rm key":     "db\n:4\n",
		"config inspect":    "nginx.conf\n:4\n",
		"secret update":     "db\nkey\n:4\n",
		"secret update key": ":0\n",
		"secret create":     ":4\n",
		"secret create key": ":0\n",
	} {
		if r := d.Run(t, append(append([]string{"__complete"}, strings.Fields(line)...), "")...); r.Out != want {
			t.Errorf("%s: %+v, want %q", line, r, want)
		}
	}
}
