package stackplan

import "context"

// KeepSecret reports whether a stack keeps the content of a secret, because this computer does not have it.
type KeepSecret func(stack, secret string) bool

type keepSecretKey struct{}

// WithKeepSecret returns a context in which the translation of compose files passes each secret whose file or variable
// is missing to keep. If keep accepts the secret, it is declared without content, and the request must list it in
// keep_content.
func WithKeepSecret(ctx context.Context, keep KeepSecret) context.Context {
	return context.WithValue(ctx, keepSecretKey{}, keep)
}

// KeepSecretOf returns the function of [WithKeepSecret], or a function that keeps nothing.
func KeepSecretOf(ctx context.Context) KeepSecret {
	if keep, ok := ctx.Value(keepSecretKey{}).(KeepSecret); ok {
		return keep
	}
	return func(string, string) bool { return false }
}
