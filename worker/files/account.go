package files

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/kube/accountfiles"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/file"
	kubepb "github.com/muster/muster/proto/kube/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

const (
	// accountPath is where Kubernetes' clients look for their credentials.
	accountPath = "/var/run/secrets/kubernetes.io/serviceaccount"
	// maxTokenAge is the age at which even a token with a long lifetime is replaced.
	maxTokenAge = 48 * time.Minute
)

// Accounts provides the content of the service account files of pods.
type Accounts interface {
	// Roots returns the cluster's root certificates, or nil if they are not loaded yet.
	Roots() []byte
	// Token requests a new token. It returns Unavailable if no manager responds.
	Token(ctx context.Context, r *kubepb.IssueTokenRequest) (string, error)
}

// storedToken is a content that the containers of one pod share. It is never mounted itself.
type storedToken struct {
	Token string `json:"token"`
	// The token is replaced at RenewAt, or when the roots change, because a new root CA brings a new key for tokens.
	RenewAt time.Time `json:"renewAt"`
	Roots   []byte    `json:"roots"`
}

// account manages the service account files of one container.
type account struct {
	*Store

	task *clusterpb.Task
}

func (a account) tokens() (all []*clusterpb.TokenSpec) {
	for _, f := range accountfiles.All(a.task.GetSpec()) {
		if f.GetToken() != nil {
			all = append(all, f.GetToken())
		}
	}
	return all
}

// tokenLink returns the container's link to a storedToken. The content has the same name.
func (a account) tokenLink(want *clusterpb.TokenSpec) string {
	name := fmt.Sprintf("%s.%d.%.8x", pod.TaskID(a.task.GetId()), want.GetExpirationSeconds(), sha256.Sum256([]byte(want.GetAudience())))
	return filepath.Join(a.Dir(a.task.GetId()), name)
}

// fetchTokens requests only the tokens that the pod does not have yet, so a restart needs no manager.
func (a account) fetchTokens(ctx context.Context) error {
	for _, want := range a.tokens() {
		at := a.tokenLink(want)
		err := a.linkContent(filepath.Base(at), at, nil)
		if errors.Is(err, fs.ErrNotExist) {
			var content []byte
			if content, err = a.request(ctx, want); err == nil {
				err = a.linkContent(filepath.Base(at), at, &dispatchpb.FetchFileResponse{Content: content})
			}
		}
		if err != nil {
			return fmt.Errorf("get a service account token: %w", err)
		}
	}
	return nil
}

// request returns a new storedToken, encoded.
func (a account) request(ctx context.Context, want *clusterpb.TokenSpec) (content []byte, err error) {
	stored := storedToken{RenewAt: time.Now().Add(renewalAge(want)), Roots: a.Accounts.Roots()}
	if stored.Token, err = a.Accounts.Token(ctx, &kubepb.IssueTokenRequest{TaskId: pod.TaskID(a.task.GetId()), Spec: want}); err != nil {
		return nil, err
	}
	return json.Marshal(stored)
}

func renewalAge(want *clusterpb.TokenSpec) time.Duration {
	return min(time.Duration(want.GetExpirationSeconds())*time.Second/5*4, maxTokenAge)
}

func readToken(path string) (stored storedToken, err error) {
	content, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(content, &stored)
	}
	return stored, err
}

// renew replaces the tokens that are due, and updates the automatic mount.
func (a account) renew(ctx context.Context) error {
	for _, want := range a.tokens() {
		if err := a.renewToken(ctx, want); err != nil {
			return fmt.Errorf("renew a service account token: %w", err)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if !exists(a.automaticDir()) {
		return nil
	}
	return a.publish()
}

func (a account) renewToken(ctx context.Context, want *clusterpb.TokenSpec) error {
	at := a.tokenLink(want)
	stored, err := readToken(at)
	// If more time is left than a new token has, the clock was set back, and the token is not valid yet.
	left := time.Until(stored.RenewAt)
	if errors.Is(err, fs.ErrNotExist) || left > 0 && left <= renewalAge(want) && bytes.Equal(stored.Roots, a.Accounts.Roots()) {
		return nil
	}
	content, err := a.request(ctx, want)
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if !exists(at) { // the container has been released
		return nil
	}
	return os.WriteFile(at, content, 0o600) // in place, so that it changes for the other containers too
}

// fill returns a tree with the current content of its account files.
func (a account) fill(archive []byte, files []*clusterpb.AccountFile) ([]byte, error) {
	if len(files) == 0 {
		return archive, nil
	}
	entries, err := configtree.Parse(archive)
	if err != nil {
		return nil, err
	}
	var all []configtree.File
	for _, e := range entries {
		replaced := slices.ContainsFunc(files, func(f *clusterpb.AccountFile) bool { return f.GetPath() == e.Path })
		if e.Type.IsRegular() && e.Mode != nil && !replaced {
			all = append(all, configtree.File{Path: e.Path, Mode: *e.Mode, Content: e.Content})
		}
	}
	return a.build(files, all...)
}

// build returns a tree of account files and other files.
func (a account) build(files []*clusterpb.AccountFile, others ...configtree.File) ([]byte, error) {
	for _, f := range files {
		content, err := a.read(f)
		if err != nil {
			return nil, err
		}
		others = append(others, configtree.File{Path: f.GetPath(), Mode: fs.FileMode(f.GetMode()), Content: content})
	}
	return configtree.Build(others)
}

func (a account) read(f *clusterpb.AccountFile) ([]byte, error) {
	if f.GetToken() != nil {
		stored, err := readToken(a.tokenLink(f.GetToken()))
		return []byte(stored.Token), err
	}
	if roots := a.Accounts.Roots(); roots != nil {
		return roots, nil
	}
	return nil, fmt.Errorf("the node has not loaded its root certificates yet: %w", errdefs.ErrUnavailable)
}

func (a account) automaticDir() string { return filepath.Join(a.Dir(a.task.GetId()), "account") }

// publish creates or updates the directory of the automatic mount.
func (a account) publish() error {
	t := a.task.GetSpec()
	archive, err := a.build(accountfiles.Automatic(t), configtree.File{Path: "namespace", Mode: 0o644, Content: []byte(t.GetServiceAccount().GetNamespace())})
	if err != nil {
		return err
	}
	return liveDir{path: a.automaticDir(), access: configtree.Access{GID: int(t.GetFsGroup())}}.publish(archive)
}

// isAutomatic reports whether the container gets the automatic mount. Its own mounts take precedence: one at or below
// that path, or a read-only one above it, in which the runtime could not create the mount point.
func (a account) isAutomatic() bool {
	// In most images, /var/run is a link to /run.
	within := func(inner, outer string) bool {
		return strings.HasPrefix(inner+"/", outer+"/") || strings.HasPrefix(inner+"/", "/var"+outer+"/") || strings.HasPrefix("/var"+inner+"/", outer+"/")
	}
	collides := func(target string, readOnly bool) bool {
		return within(target, accountPath) || readOnly && within(accountPath, target)
	}
	c := pod.Main(a.task.GetSpec())
	return a.task.GetSpec().GetServiceAccount().GetAutomount() &&
		!slices.ContainsFunc(c.GetMounts(), func(m *clusterpb.Mount) bool { return collides(spec.MountPath(m), m.GetReadOnly()) }) &&
		!slices.ContainsFunc(c.GetFiles(), func(ref *clusterpb.FileReference) bool { return !ref.GetEnv() && collides(file.Path(ref), true) })
}
