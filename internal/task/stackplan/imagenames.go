package stackplan

import (
	"context"
	"strings"
)

// DefaultImage returns the name that Compose gives to the image of a service with a build section and no image.
func DefaultImage(stack, key string) string { return strings.ToLower(stack + "-" + key) }

// ScopedImage returns the name that replaces [DefaultImage] for users with a stack's scope. No scope can cover the
// default, because shop-admin-web may belong to the stack shop or shop-admin. It is Compose's name with --compatibility.
func ScopedImage(stack, key string) string { return strings.ToLower(stack + "_" + key) }

// UseScopedImages reports whether a stack's images get the names of [ScopedImage]. services has the full names of the
// services with a default image, by key.
type UseScopedImages func(stack string, services map[string]string) bool

type scopedImagesKey struct{}

// WithScopedImages returns a context in which the translation of compose files calls use, if an image needs a name.
func WithScopedImages(ctx context.Context, use UseScopedImages) context.Context {
	return context.WithValue(ctx, scopedImagesKey{}, use)
}

// ScopedImagesOf returns the function of [WithScopedImages], or a function that selects Compose's default.
func ScopedImagesOf(ctx context.Context) UseScopedImages {
	if use, ok := ctx.Value(scopedImagesKey{}).(UseScopedImages); ok {
		return use
	}
	return func(string, map[string]string) bool { return false }
}
