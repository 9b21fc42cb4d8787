package login

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/docker/cli/cli/config/types"

	"github.com/muster/muster/internal/text"
)

const (
	// helperTimeout limits a credential helper, which may query a keychain.
	helperTimeout = 30 * time.Second
	// maxOutput limits how much of a helper's output is read. maxReason limits how much of it is shown.
	maxOutput = 1 << 20
	maxReason = 200
)

// helperError reports why a credential helper failed.
type helperError struct {
	helper, key, reason string
}

func (e *helperError) Error() string {
	return fmt.Sprintf("docker-credential-%s: get credentials for %s: %s", e.helper, e.key, e.reason)
}

// queryHelper runs "docker-credential-HELPER get", which reads the key and prints JSON. Docker's credential store
// code is not used here, because that code waits for a helper forever and cannot be canceled.
func queryHelper(ctx context.Context, helper, key string) (types.AuthConfig, error) {
	out, err := run(ctx, helper, key)
	// Credential helpers report a missing login with this message.
	if err != nil && strings.Contains(out, "credentials not found") {
		return types.AuthConfig{}, nil
	}
	if err != nil {
		reason := err.Error()
		if line, _, _ := strings.Cut(strings.TrimSpace(out), "\n"); line != "" {
			reason = text.Clean(line, maxReason) + " (" + reason + ")"
		}
		return types.AuthConfig{}, &helperError{helper, key, reason}
	}
	var resp struct{ Username, Secret string }
	if err := json.Unmarshal([]byte(out), &resp); err != nil {
		// Do not quote the output in the error, because the output may contain a secret.
		return types.AuthConfig{}, &helperError{helper, key, "its output is not valid JSON"}
	}
	if resp.Username == "<token>" {
		return types.AuthConfig{IdentityToken: resp.Secret}, nil
	}
	return types.AuthConfig{Username: resp.Username, Password: resp.Secret}, nil
}

// run returns a helper's output. It waits at most helperTimeout for the helper, or for a child
// process that keeps the output open.
func run(ctx context.Context, helper, key string) (string, error) {
	if strings.ContainsAny(helper, `/\`) {
		return "", errors.New("a helper must be specified by its name suffix, not by a path")
	}
	ctx, cancel := context.WithTimeoutCause(ctx, helperTimeout, fmt.Errorf("no response within %s", helperTimeout))
	defer cancel()
	cmd := exec.CommandContext(ctx, "docker-credential-"+helper, "get")
	cmd.Stdin = strings.NewReader(key)
	cmd.WaitDelay = time.Second
	out := &limitedBuffer{left: maxOutput}
	cmd.Stdout = out
	err := cmd.Run()
	if errors.Is(err, exec.ErrWaitDelay) { // the helper succeeded, but a child is still running
		err = nil
	}
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return out.kept.String(), err
}

// limitedBuffer keeps the first bytes written to it and discards the rest.
type limitedBuffer struct {
	kept bytes.Buffer // not embedded: io.Copy would use its ReadFrom and bypass the limit
	left int
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	n, _ := b.kept.Write(p[:min(len(p), b.left)]) // never fails
	b.left -= n
	return len(p), nil
}
