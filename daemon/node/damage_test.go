package node

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/daemon/address"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// TestLostIdentity resumes without the node's identity file.
func TestLostIdentity(t *testing.T) {
	n := New(Config{Network: struct{ Network }{}, StateDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
	settings, raft := filepath.Join(n.cfg.StateDir, address.SettingsFile), filepath.Join(n.cfg.raftDir(), "raft.db")
	if err := errors.Join(os.Mkdir(n.cfg.raftDir(), 0o700), os.WriteFile(raft, nil, 0o600), os.WriteFile(settings, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := n.resume(t.Context()); !errdefs.IsDataLoss(err) {
		t.Errorf("resume of a manager without its identity = %v, want data loss", err)
	}
	if _, err := os.Stat(raft); err != nil {
		t.Errorf("its state: %v", err)
	}
	// An interrupted bootstrap leaves no settings.
	if err := errors.Join(os.Remove(settings), n.resume(t.Context())); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(raft); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the raft state of an incomplete bootstrap was not removed: %v", err)
	}
}

// TestForcedInitKeepsUnloadedState requests a recovery after a manager's directory was copied under a running daemon.
func TestForcedInitKeepsUnloadedState(t *testing.T) {
	n := New(Config{Network: struct{ Network }{}, StateDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
	raft := filepath.Join(n.cfg.raftDir(), "raft.db")
	if err := errors.Join(n.resume(t.Context()), os.Mkdir(n.cfg.raftDir(), 0o700), os.WriteFile(raft, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := n.bootstrap(t.Context(), &nodepb.InitClusterRequest{ForceNewCluster: true}); !errdefs.IsFailedPrecondition(err) {
		t.Errorf("forced init = %v, want a rejection", err)
	}
	if _, err := os.Stat(raft); err != nil {
		t.Errorf("the state: %v", err)
	}
}

// TestCrashBeforeCredentials resumes after a restore that has written everything except the credentials.
func TestCrashBeforeCredentials(t *testing.T) {
	n := New(Config{Network: struct{ Network }{}, StateDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
	restored := origin{restore: func() error { return os.Mkdir(n.cfg.raftDir(), 0o700) }}
	if err := errors.Join(n.cfg.prepare(restored), address.Settings{}.Save(n.cfg.StateDir)); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(n.resume(t.Context()), n.checkNotMember()); err != nil {
		t.Errorf("the node cannot retry: %v", err)
	}
	for _, path := range []string{n.cfg.raftDir(), n.cfg.unfinishedFile()} {
		if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s stays: %v", path, err)
		}
	}
}
