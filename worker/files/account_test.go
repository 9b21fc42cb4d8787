package files_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/file"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/template"
	"github.com/muster/muster/worker/files"
)

// issuer numbers the tokens of each audience.
type issuer struct {
	roots  string
	issued map[string]int
	down   bool
}

func (i *issuer) Roots() []byte { return []byte(i.roots) }

func (i *issuer) Token(_ context.Context, r *kubepb.IssueTokenRequest) (string, error) {
	if i.down {
		return "", errdefs.ErrUnavailable
	}
	audience := r.GetSpec().GetAudience()
	i.issued[audience]++
	return fmt.Sprint(audience, i.issued[audience]), nil
}

func accountStore(t *testing.T) (*files.Store, *issuer) {
	t.Helper()
	_, _, dir := open(t)
	s := files.New(dir, func(context.Context, *dispatchpb.FetchFileRequest) (*dispatchpb.FetchFileResponse, error) {
		archive, err := configtree.Build([]configtree.File{{Path: "a/token"}, {Path: "a/url", Content: []byte("url")}})
		return &dispatchpb.FetchFileResponse{Content: archive}, err
	})
	leader := &issuer{roots: "A", issued: make(map[string]int)}
	s.Accounts = leader
	return s, leader
}

// mountAccount returns the sources of the mounts of a container with the automatic token.
func mountAccount(t *testing.T, s *files.Store, task *clusterpb.Task) (dirs []string) {
	t.Helper()
	task.Spec.ServiceAccount = &clusterpb.ServiceAccount{Namespace: "shop", Automount: true}
	t.Cleanup(func() { _ = s.Release(task.GetId()) })
	if err := s.Fetch(t.Context(), task); err != nil {
		t.Fatal(err)
	}
	mounts, err := s.Make(task, template.Node{})
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range mounts {
		dirs = append(dirs, m.Source)
	}
	return dirs
}

func TestTokensChangeInTheRunningContainer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, leader := accountStore(t)
		task := taskWithFiles("t1", 1, &clusterpb.FileReference{Kind: file.Config, Name: "vault", AccountFiles: []*clusterpb.AccountFile{
			{Path: "a/token", Token: &clusterpb.TokenSpec{Audience: "vault", ExpirationSeconds: 600}},
		}})
		task.Files = []*clusterpb.ResolvedFile{{Kind: file.Config, Name: "vault", FileId: "f", Revision: 1, Tree: true, Live: &clusterpb.LiveFile{}}}
		dirs := mountAccount(t, s, task)
		expect := func(after time.Duration, want string) {
			t.Helper()
			time.Sleep(after)
			if err := s.Refresh(t.Context(), task, template.Node{}); (err != nil) != leader.down {
				t.Errorf("refresh: %v", err)
			}
			var got []string
			for i, names := range [][]string{{"a/url", "a/token"}, {"token", "ca.crt", "namespace"}} {
				for _, name := range names {
					content, _ := os.ReadFile(filepath.Join(dirs[i], name))
					got = append(got, string(content))
				}
			}
			if fmt.Sprint(got) != want {
				t.Errorf("the files contain %v, want %s", got, want)
			}
		}
		expect(7*time.Minute, "[url vault1 1 A shop]")
		expect(time.Minute, "[url vault2 1 A shop]")
		leader.roots = "B"
		expect(time.Second, "[url vault3 2 B shop]")

		leader.down = true
		expect(time.Hour, "[url vault3 2 B shop]")
		mountAccount(t, s, task) // a restart
		mountAccount(t, s, taskWithFiles(pod.ContainerID("t1", "sidecar"), 1))
		leader.down = false
		expect(time.Second, "[url vault4 3 B shop]")
	})
}

func TestTokenIsRenewedAfterTheClockIsSetBack(t *testing.T) {
	s, leader := accountStore(t)
	task := taskWithFiles("t1", 1)
	mountAccount(t, s, task)
	synctest.Test(t, func(t *testing.T) { // its clock starts in 2000
		if err := s.Refresh(t.Context(), task, template.Node{}); err != nil || leader.issued[""] != 2 {
			t.Errorf("got %v after %d tokens, want 2", err, leader.issued[""])
		}
	})
}

func TestOwnMountsTakePrecedenceOverTheToken(t *testing.T) {
	s, _ := accountStore(t)
	for mount, want := range map[*clusterpb.Mount]int{
		{Target: "/var/run"}: 1,
		{Target: "/var/run/secrets/tokens", ReadOnly: true}:         1,
		{Target: "/var/run/secrets/kubernetes.io/serviceaccount"}:   0,
		{Target: "/run/secrets/kubernetes.io/serviceaccount/token"}: 0,
		{Target: "/run/secrets", ReadOnly: true}:                    0,
		{Target: "/var", ReadOnly: true}:                            0,
	} {
		task := taskWithFiles("t1", 1)
		pod.Main(task.GetSpec()).Mounts = []*clusterpb.Mount{mount}
		if got := len(mountAccount(t, s, task)); got != want {
			t.Errorf("%v: %d automatic mounts, want %d", mount, got, want)
		}
	}
}
