package containerd_test

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
)

// fetchFile returns the template "ID of SERVICE" as the content of a secret or config. There are exceptions: the file
// with the ID "script" is a shell script, "upload" is a tree, and the content of "env" and "tree" comes from podFile.
func fetchFile(_ context.Context, r *dispatchpb.FetchFileRequest) (*dispatchpb.FetchFileResponse, error) {
	if id := r.GetFileId(); id == "env" || id == "tree" {
		content, err := podFile(id)
		return &dispatchpb.FetchFileResponse{Content: content}, err
	}
	if r.GetFileId() == "upload" {
		content, err := configtree.Encode([]configtree.Entry{{Path: ".", Type: fs.ModeDir, Executable: true}, {Path: "site.in", Content: []byte("site\n")}})
		return &dispatchpb.FetchFileResponse{Content: content}, err
	}
	if r.GetFileId() == "script" {
		return &dispatchpb.FetchFileResponse{Content: []byte("#!/bin/sh\necho executed\n")}, nil
	}
	return &dispatchpb.FetchFileResponse{Content: []byte(r.GetFileId() + " of {{.Service.Name}}\n")}, nil
}

// TestSecrets inspects a task's secrets and configs from inside the task. It checks their content and ownership, and
// that they are in memory and read-only.
func TestSecrets(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	const script = `exec 2>&1; cat /run/secrets/key /app.conf /etc/app/key
stat -c '%a %u:%g' /run/secrets/key /etc/app/key
stat -f -c %T /run/secrets/key /app.conf
/run.sh; echo x > /run/secrets/key; test -e /proc/1/root/run/secrets/other || echo alone`
	one := task(box, script, func(s *clusterpb.TaskSpec) {
		pod.Main(s).ReadOnly = true
		pod.Main(s).Files = []*clusterpb.FileReference{
			{Kind: file.Secret, Name: "key"},
			{Kind: file.Config, Name: "app.conf"},
			{Kind: file.Config, Name: "run.sh", Mode: new(uint32(0o555))},
			{Kind: file.Secret, Name: "key", Target: "/etc/app/key", Uid: 33, Gid: 34, Mode: new(uint32(0o400))},
		}
	})
	one.Files = []*clusterpb.ResolvedFile{
		{Kind: file.Secret, Name: "key", FileId: "f1", Revision: 1},
		{Kind: file.Config, Name: "app.conf", FileId: "f2", Revision: 1, Template: true},
		{Kind: file.Config, Name: "run.sh", FileId: "script", Revision: 1},
	}
	want := `f1 of {{.Service.Name}}
f2 of web
f1 of {{.Service.Name}}
444 0:0
400 33:34
tmpfs
tmpfs
executed
/bin/sh: can't create /run/secrets/key: Read-only file system
alone
`
	if got := n.output(t, one); got != want {
		t.Errorf("printed\n%s\nwant\n%s", got, want)
	}
	if err := n.Release(t.Context(), one.GetId()); err != nil {
		t.Error(err)
	}
	if left, err := os.ReadDir(filepath.Join(n.dir, "run", "secrets")); err != nil || len(left) > 0 {
		t.Errorf("leftover secrets of the task: %v, %v", left, err)
	}
}

// TestWritableConfigTree checks that each container gets a fresh copy, which its user can change. A mode alone
// does not select a copy, because released specs have modes such as 0644.
func TestWritableConfigTree(t *testing.T) {
	n := startNode(t)
	n.busybox(t, box)
	const script = `exec 2>&1; cd /conf; ls; stat -c '%a %u:%g' . site.in /ro
cp site.in site.conf; cat site.conf; echo more >> site.in; cat site.in /ro/site.in; chmod 700 .; touch /ro/x /secret/x; true`
	const want = `key
site.in
755 33:34
644 33:34
755 0:0
site
site
more
site
touch: /ro/x: Read-only file system
touch: /secret/x: Read-only file system
`
	one := task(box, script, func(s *clusterpb.TaskSpec) {
		pod.Main(s).User = "33:34"
		pod.Main(s).Files = []*clusterpb.FileReference{
			{Kind: file.Config, Name: "conf", Writable: true},
			{Kind: file.Config, Name: "conf", Target: "/ro", Mode: new(uint32(0o644))},
			{Kind: file.Secret, Name: "tree", Target: "/secret", Writable: true},
			{Kind: file.Secret, Name: "key", Target: "/conf/key"},
		}
	})
	one.Files = []*clusterpb.ResolvedFile{
		{Kind: file.Config, Name: "conf", FileId: "upload", Revision: 1, Tree: true},
		{Kind: file.Secret, Name: "tree", FileId: "upload", Revision: 1, Tree: true},
		{Kind: file.Secret, Name: "key", FileId: "f1", Revision: 1},
	}
	if got := n.output(t, one); got != want {
		t.Errorf("printed\n%s\nwant\n%s", got, want)
	}
	if err := n.Reset(t.Context(), one.GetId()); err != nil {
		t.Fatal(err)
	}
	if got := n.output(t, one); got != want+want {
		t.Errorf("after a restart, the log has\n%s\nwant this twice:\n%s", got, want)
	}
	if err := n.Release(t.Context(), one.GetId()); err != nil {
		t.Error(err)
	}
}

func TestConfigTreeReplacesImageVolume(t *testing.T) {
	n := startNode(t)
	n.busybox(t, "volumes:1", func(c *v1.Config) { c.Volumes = map[string]struct{}{"/conf": {}, "/conf/cache": {}} })
	one := task("volumes:1", "exec 2>&1; cat /conf/site.in; touch /conf/x /conf/cache/x; true", func(s *clusterpb.TaskSpec) {
		pod.Main(s).Files = []*clusterpb.FileReference{{Kind: file.Config, Name: "conf"}}
	})
	one.Files = []*clusterpb.ResolvedFile{{Kind: file.Config, Name: "conf", FileId: "upload", Revision: 1, Tree: true}}
	if got, want := n.output(t, one), "site\ntouch: /conf/x: Read-only file system\n"; got != want {
		t.Errorf("printed %q, want %q", got, want)
	}
}

// The first start has no config, so it creates both volumes, as an earlier release did.
func TestReplacedImageVolumeKeepsItsNumber(t *testing.T) {
	n := startNode(t)
	n.busybox(t, "volumes:1", func(c *v1.Config) { c.Volumes = map[string]struct{}{"/conf": {}, "/data": {}} })
	one := task("volumes:1", "ls /data; touch /data/row /conf/stray 2>/dev/null; true")
	n.output(t, one)
	if err := n.Reset(t.Context(), one.GetId()); err != nil {
		t.Fatal(err)
	}
	pod.Main(one.GetSpec()).Files = []*clusterpb.FileReference{{Kind: file.Config, Name: "conf"}}
	one.Files = []*clusterpb.ResolvedFile{{Kind: file.Config, Name: "conf", FileId: "upload", Revision: 1, Tree: true}}
	if got, want := n.output(t, one), "row\n"; got != want {
		t.Errorf("/data has %q, want %q", got, want)
	}
}
