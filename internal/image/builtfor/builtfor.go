// Package builtfor passes the stack of a deploy that builds images from the node's API to its image store.
package builtfor

import "context"

type key struct{}

// With returns a context for the hold of a stack's deploy. An older client sends no name.
func With(ctx context.Context, stack string) context.Context {
	return context.WithValue(ctx, key{}, stack)
}

// Stack returns the name that [With] has stored, or "".
func Stack(ctx context.Context) string {
	stack, _ := ctx.Value(key{}).(string)
	return stack
}
