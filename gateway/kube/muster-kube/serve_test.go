package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/muster/muster/gateway/kube/internal/kubetest"
)

func TestServeRejectsItsArguments(t *testing.T) {
	t.Chdir(t.TempDir())
	kubetest.Must(t, os.MkdirAll("full/a", 0o755))
	for args, want := range map[string]string{
		"--socket a":                    "needs --socket and --daemon",
		"--daemon b":                    "needs --socket and --daemon",
		"--socket a --daemon b c":       "takes no arguments",
		"--socket full --daemon b":      "remove the old socket",
		"--socket missing/a --daemon b": "bind: no such file",
	} {
		if err := serve(t.Context(), strings.Fields(args)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", args, err, want)
		}
	}
}

func TestServeEndsWithItsContext(t *testing.T) {
	t.Chdir(t.TempDir())
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	kubetest.Must(t, serve(ctx, strings.Fields("--socket a --daemon b")))
}

func TestSocketReplacesTheOldOneAndIsPrivate(t *testing.T) {
	t.Chdir(t.TempDir())
	kubetest.Must(t, os.WriteFile("socket", nil, 0o644))
	listener, err := listen(t.Context(), "socket")
	kubetest.Must(t, err)
	defer listener.Close()
	info, err := os.Stat("socket")
	kubetest.Must(t, err)
	kubetest.Equal(t, "mode", info.Mode(), fs.ModeSocket|0o600)
}
