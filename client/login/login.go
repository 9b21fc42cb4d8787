package login

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"time"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/credential"
	"github.com/muster/muster/proto/image"
)

const (
	// helperTimeout limits a credential helper, which may query a keychain.
	helperTimeout = 30 * time.Second
	// maxOutput limits how much of a helper's output is read. maxReason limits how much of it is shown.
	maxOutput = 1 << 20
	maxReason = 200
)

// config holds the fields of Docker's config.json that muster reads.
type config struct {
	Auths       map[string]auth   `json:"auths"`
	CredHelpers map[string]string `json:"credHelpers"`
	CredsStore  string            `json:"credsStore"`
}

// auth is a login in config.json. Auth is base64 of USERNAME:PASSWORD.
type auth struct {
	Auth string `json:"auth"`
	credential.Login
}

// For returns the login for the named image's registry, in the format of Docker's X-Registry-Auth
// header, or "" if there is none. getenv is used for DOCKER_CONFIG (the directory of config.json)
// and HOME. A failing credential helper is reported to warn and yields no login, because the image
// may be public or already on a node. An unreadable config.json is an error.
func For(ctx context.Context, getenv func(string) string, name string, warn func(string)) (string, error) {
	ref, err := image.Parse(name)
	if err != nil {
		return "", err
	}
	dir := directory(getenv)
	if dir == "" {
		return "", nil
	}
	path := filepath.Join(dir, "config.json")
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read registry logins: %w", err)
	}
	var c config
	if err := json.Unmarshal(data, &c); err != nil {
		return "", fmt.Errorf("read registry logins: %s: %w", path, err)
	}
	host := ref.Registry()
	a, err := c.find(ctx, host)
	if _, helper := errors.AsType[*helperError](err); helper && ctx.Err() == nil {
		warn(fmt.Sprintf("%s; continuing without credentials", err))
		return "", nil
	}
	if err != nil || a == nil {
		return "", err
	}
	return a.header(host)
}

// Add sets the registry credentials of each container of a service, using [For] on its image.
func Add(ctx context.Context, getenv func(string) string, s *clusterpb.ServiceSpec, warn func(string)) (err error) {
	for _, c := range s.GetTask().GetContainers() {
		if c.RegistryAuth, err = For(ctx, getenv, c.GetImage(), warn); err != nil {
			return err
		}
	}
	return nil
}

// directory returns the directory of config.json, or "" for a user without a home directory.
func directory(getenv func(string) string) string {
	if dir := getenv("DOCKER_CONFIG"); dir != "" {
		return dir
	}
	home := getenv("HOME")
	if home == "" { // as in some systemd units
		u, err := user.Current()
		if err != nil || u.HomeDir == "" {
			return ""
		}
		home = u.HomeDir
	}
	return filepath.Join(home, ".docker")
}

// find returns the login for a registry, or nil. It uses Docker's order: the registry's credential
// helper, then the default credential store, then config.json itself.
func (c config) find(ctx context.Context, host string) (*auth, error) {
	key := host
	if host == "docker.io" {
		key = credential.HubAddress
	}
	if helper := cmp.Or(c.CredHelpers[host], c.CredsStore); helper != "" {
		return queryHelper(ctx, helper, key)
	}
	for name, a := range c.Auths {
		if name == key || credential.Host(name) == host {
			return &a, nil
		}
	}
	return nil, nil //nolint:nilnil // no login, as documented
}

// helperError reports why a credential helper failed.
type helperError struct {
	helper, key, reason string
}

func (e *helperError) Error() string {
	return fmt.Sprintf("docker-credential-%s: get credentials for %s: %s", e.helper, e.key, e.reason)
}

// queryHelper runs "docker-credential-HELPER get", which reads the key and prints JSON.
func queryHelper(ctx context.Context, helper, key string) (*auth, error) {
	out, err := run(ctx, helper, key)
	// Credential helpers report a missing login with this message.
	if err != nil && strings.Contains(out, "credentials not found") {
		return nil, nil //nolint:nilnil // no login, as documented
	}
	if err != nil {
		reason := err.Error()
		if line, _, _ := strings.Cut(strings.TrimSpace(out), "\n"); line != "" {
			reason = text.Clean(line, maxReason) + " (" + reason + ")"
		}
		return nil, &helperError{helper, key, reason}
	}
	var answer struct{ Username, Secret string }
	if err := json.Unmarshal([]byte(out), &answer); err != nil {
		return nil, &helperError{helper, key, "its output is not valid JSON"} // not quoted: it may contain a secret
	}
	if answer.Username == "<token>" {
		return &auth{Login: credential.Login{IdentityToken: answer.Secret}}, nil
	}
	return &auth{Login: credential.Login{Username: answer.Username, Password: answer.Secret}}, nil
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

// header returns the login in the format that managers and nodes forward.
func (a auth) header(host string) (string, error) {
	l := a.Login
	l.ServerAddress = host
	if a.Auth != "" {
		plain, err := base64.StdEncoding.DecodeString(a.Auth)
		if err != nil {
			return "", fmt.Errorf("the login of %s is not base64: %w", host, err)
		}
		l.Username, l.Password, _ = strings.Cut(strings.TrimRight(string(plain), "\x00"), ":")
	}
	return l.Header(), nil
}
