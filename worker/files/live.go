package files

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/configtree"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/template"
)

// Refresh updates the live files of a container, and fetches the content that its next start needs. It does nothing
// before Fetch or after Release, and may run concurrently with all other methods.
func (s *Store) Refresh(ctx context.Context, t *clusterpb.Task, node template.Node) (failed error) {
	failed = account{s, t}.renew(ctx)
	for n, ref := range pod.Main(t.GetSpec()).GetFiles() {
		if resolvedAt(t, n).GetLive() == nil {
			continue
		}
		if err := s.refresh(ctx, t, node, n); err != nil {
			failed = errors.Join(failed, fmt.Errorf("update %s: %w", file.Name(ref), err))
		}
	}
	return failed
}

func (s *Store) refresh(ctx context.Context, t *clusterpb.Task, node template.Node, n int) error {
	if !exists(s.at(t.GetId(), n) + sumSuffix) {
		// The tree may have been unpacked before it became live. Turn its old entries into links first, because an
		// update removes only links.
		if err := s.republish(t, node, n); err != nil {
			return err
		}
	}
	if err := s.acquire(ctx, t, n, s.relinkContent); err != nil {
		return err
	}
	return s.republish(t, node, n)
}

// republish updates a mounted tree from the content that the container has linked.
func (s *Store) republish(t *clusterpb.Task, node template.Node, n int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if resolvedAt(t, n).GetLive().GetAtStart() || !exists(s.at(t.GetId(), n)) {
		return nil
	}
	return s.make(t, node, n)
}

// fetchLive is Fetch for one live file.
func (s *Store) fetchLive(ctx context.Context, t *clusterpb.Task, n int) error {
	if exists(s.link(t.GetId(), n)) {
		// A restart must not depend on the managers, so the previous content will do.
		_ = s.acquire(ctx, t, n, s.relinkContent)
		return nil
	}
	err := s.acquire(ctx, t, n, s.linkContent)
	if errdefs.IsPermissionDenied(err) {
		return fmt.Errorf("its content has changed since the task's last assignment: %w", errdefs.ErrUnavailable)
	}
	return err
}

// relinkContent is like linkContent, but replaces an existing link and never creates one.
func (s *Store) relinkContent(name, at string, got *dispatchpb.FetchFileResponse) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	old, err := os.Stat(at)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	content, err := s.ensureContent(name, got)
	if err != nil {
		return err
	}
	if next, err := os.Stat(content); err != nil || os.SameFile(old, next) {
		return err
	}
	half := at + ".half"
	if err := os.RemoveAll(half); err != nil {
		return err
	}
	if err := os.Link(content, half); err != nil {
		return err
	}
	if err := os.Rename(half, at); err != nil {
		return err
	}
	return s.removeUnused()
}

// makeTree creates or updates the tree that is a container's nth secret or config.
func (s *Store) makeTree(t *clusterpb.Task, n int, archive []byte, access configtree.Access) error {
	archive, err := account{s, t}.fill(archive, pod.Main(t.GetSpec()).GetFiles()[n].GetAccountFiles())
	if err != nil {
		return err
	}
	at, live := s.at(t.GetId(), n), resolvedAt(t, n).GetLive()
	if live == nil {
		return unpack(archive, at, access)
	}
	archive, err = s.completeTree(t, live.GetFields(), archive)
	if err != nil {
		return err
	}
	if !live.GetAtStart() {
		return liveDir{path: at, access: access, mountPoints: mountsBelow(pod.Main(t.GetSpec()), n)}.publish(archive)
	}
	if err := os.RemoveAll(at); err != nil {
		return err
	}
	return unpack(archive, at, access)
}

// mountsBelow returns the paths of a container's mounts inside its nth secret or config, relative to that tree.
func mountsBelow(c *clusterpb.ContainerSpec, n int) (names []string) {
	targets := []string{c.GetTerminationLog().GetPath()}
	for _, m := range c.GetMounts() {
		targets = append(targets, spec.MountPath(m))
	}
	for _, ref := range c.GetFiles() {
		if !ref.GetEnv() {
			targets = append(targets, file.Path(ref))
		}
	}
	for _, target := range targets {
		if name, ok := strings.CutPrefix(target, file.Path(c.GetFiles()[n])+"/"); ok {
			names = append(names, name)
		}
	}
	return names
}

func resolvedAt(t *clusterpb.Task, n int) *clusterpb.ResolvedFile {
	return file.Resolved(t.GetFiles(), pod.Main(t.GetSpec()).GetFiles()[n])
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
