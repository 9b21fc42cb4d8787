package file_test

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/apitest"
	"github.com/muster/muster/manager/api/file"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	secret = clusterpb.FileKind_FILE_KIND_SECRET
	config = clusterpb.FileKind_FILE_KIND_CONFIG
)

func put(id, name string, kind clusterpb.FileKind, content string) *raftpb.Change {
	return state.PutFile(&raftpb.PutFile{Id: id, Spec: &clusterpb.FileSpec{Kind: kind, Name: name}, Content: []byte(content)})
}

func serve(t *testing.T) (*apitest.Store, *file.Server) {
	t.Helper()
	s := apitest.New(t, put("f1", "key", secret, "s3cret"), put("f2", "key", config, "a=1"))
	return s, &file.Server{Store: s}
}

// TestOnlyConfigContentIsReturned checks that a response never contains a secret's content.
func TestOnlyConfigContentIsReturned(t *testing.T) {
	_, server := serve(t)
	for kind, want := range map[clusterpb.FileKind]string{secret: "", config: "a=1"} {
		r, err := server.GetFile(t.Context(), &controlpb.GetFileRequest{Kind: kind, File: "key"})
		if err != nil || string(r.GetContent()) != want {
			t.Errorf("%s: %q, %v, want %q", kind, r.GetContent(), err, want)
		}
	}
	created, err := server.CreateFile(apitest.Request(t, "r1"), &controlpb.CreateFileRequest{
		Spec: &clusterpb.FileSpec{Kind: secret, Name: "new"}, Content: []byte("s3cret"),
	})
	changed, failed := server.UpdateFile(apitest.Request(t, "r2"), &controlpb.UpdateFileRequest{Kind: secret, File: "f1", Content: []byte("s3cret 2")})
	list, unlisted := server.ListFiles(t.Context(), &controlpb.ListFilesRequest{Kind: secret})
	if err != nil || failed != nil || unlisted != nil || len(list.GetFiles()) != 2 {
		t.Fatal(err, failed, unlisted, list)
	}
	for _, resp := range []interface{ String() string }{created, changed, list} {
		if strings.Contains(resp.String(), "s3cret") {
			t.Errorf("%T contains a secret", resp)
		}
	}
}

func TestWrites(t *testing.T) {
	store, server := serve(t)
	// Another writer wins the race, so the update is applied on top of that writer's change.
	store.Races = append(store.Races, func(st *state.State) *raftpb.Change {
		f, _ := st.File("f1")
		return state.PutFile(&raftpb.PutFile{Id: "f1", Version: f.GetVersion(), Spec: f.GetSpec(), Content: []byte("theirs")})
	})
	ctx, update := apitest.Request(t, "r1"), &controlpb.UpdateFileRequest{Kind: secret, File: "key", Content: []byte("ours")}
	for range 2 { // the retry changes nothing
		r, err := server.UpdateFile(ctx, update)
		if err != nil || r.GetFile().GetFile().GetRevisions()[0].GetNumber() != 3 {
			t.Fatalf("%v, %v, want revision 3", r, err)
		}
	}
	if c, _ := store.State().FileContent("f1", 3); string(c) != "ours" {
		t.Errorf("secret content = %q, want ours", c)
	}
	if _, err := server.RemoveFile(apitest.Request(t, "r2"), &controlpb.RemoveFileRequest{Kind: config, File: "key"}); err != nil {
		t.Error(err)
	}
	if _, ok := store.State().FileByName(config, "key"); ok {
		t.Error("the config is still there")
	}
}

// TestCreateFileErrors checks that error messages never include the content.
func TestCreateFileErrors(t *testing.T) {
	_, server := serve(t)
	large := []byte("s3cret" + strings.Repeat("x", 500<<10))
	tests := map[string]struct {
		spec    *clusterpb.FileSpec
		content []byte
		want    string
		kind    func(error) bool
	}{
		"a name taken": {&clusterpb.FileSpec{Kind: secret, Name: "key"}, []byte("x"), `a secret named "key" exists already`, errdefs.IsAlreadyExists},
		"a bad name":   {&clusterpb.FileSpec{Kind: config, Name: "a/b"}, []byte("x"), `config name "a/b": use 1 to 64 letters`, errdefs.IsInvalidArgument},
		"no kind":      {&clusterpb.FileSpec{Name: "a"}, []byte("x"), `file "a" has no kind`, errdefs.IsInvalidArgument},
		"too large":    {&clusterpb.FileSpec{Kind: secret, Name: "a"}, large, "secret a is too large: at most 500 KiB are allowed", errdefs.IsInvalidArgument},
		"empty":        {&clusterpb.FileSpec{Kind: config, Name: "a"}, nil, "config a is empty", errdefs.IsInvalidArgument},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := server.CreateFile(apitest.Request(t, name), &controlpb.CreateFileRequest{Spec: tt.spec, Content: tt.content})
			if !tt.kind(err) || !strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "s3cret") {
				t.Errorf("got %v, want an error containing %s", err, tt.want)
			}
		})
	}
	if _, err := server.UpdateFile(apitest.Request(t, "r1"), &controlpb.UpdateFileRequest{Kind: secret, File: "nope", Content: []byte("x")}); !errdefs.IsNotFound(err) {
		t.Errorf("updating a missing secret: %v, want not found", err)
	}
}
