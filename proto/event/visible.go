package event

import (
	"context"

	eventspb "github.com/muster/muster/proto/events/v1"
)

type visibleKey struct{}

// WithVisible returns the context of a call whose caller may see only some events.
func WithVisible(ctx context.Context, visible func(*eventspb.Event) bool) context.Context {
	return context.WithValue(ctx, visibleKey{}, visible)
}

// Visible returns a predicate that reports whether the caller that ctx serves may see an event.
func Visible(ctx context.Context) func(*eventspb.Event) bool {
	if visible, ok := ctx.Value(visibleKey{}).(func(*eventspb.Event) bool); ok {
		return visible
	}
	return func(*eventspb.Event) bool { return true }
}
