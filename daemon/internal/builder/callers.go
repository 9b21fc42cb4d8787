package builder

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"sync"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/proto/call"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// adminBuilder is the name of the builder that root and admins share.
const adminBuilder = "default"

// builderOf returns the name of the caller's builder. The name is part of a socket's path, so it must be short.
func builderOf(ctx context.Context) string {
	if !authz.IsRestricted(ctx) {
		return adminBuilder
	}
	sum := sha256.Sum256([]byte(call.From(ctx).User))
	return hex.EncodeToString(sum[:8])
}

// callers holds the open connections to the builder of a non-admin user. Each connection carries that user's
// permissions. A connection ends when its user loses a role.
type callers struct {
	mu   sync.Mutex
	open []*caller
	// user remains set after the last connection has ended.
	user string
}

type caller struct {
	checkImage func(*standalonepb.CheckBuildImageRequest) error
	checkPrune func() error
}

// add records the caller in ctx until remove is called.
func (c *callers) add(ctx context.Context, checkWrite func(context.Context, string) error) (remove func()) {
	added := &caller{checkPrune: func() error { return authz.CheckPrune(ctx) }}
	added.checkImage = func(r *standalonepb.CheckBuildImageRequest) error {
		if r.GetBase() {
			return authz.CheckBaseImage(ctx, r.GetName())
		}
		return checkWrite(ctx, r.GetName())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open, c.user = append(c.open, added), call.From(ctx).User
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.open = slices.DeleteFunc(c.open, func(other *caller) bool { return other == added })
	}
}

// check applies the permissions of the most recent connection.
func (c *callers) check(f func(*caller) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.open) == 0 {
		return errdefs.ErrPermissionDenied.WithMessage("the builder's user has disconnected")
	}
	return f(c.open[len(c.open)-1])
}

// author returns the text that identifies the user as the author of an image.
func (c *callers) author() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return "user " + c.user
}
