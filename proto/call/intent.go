package call

import (
	"context"
	"strings"

	"google.golang.org/grpc/metadata"
)

// intentKey is the metadata key of the method that a lookup prepares.
const intentKey = "muster-intent"

// Intend returns a context whose lookups prepare a call of the method with the given full name. If a lookup
// is denied, the error names the role for that method, and the audit log records an attempt to call it. An
// intent never affects whether a call is allowed. If ctx already has an intent, that intent remains.
func Intend(ctx context.Context, method string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, intentKey, method)
}

// Intent returns the method that the caller passed to [Intend], and its permission. The argument lookup is
// the rule of the call that ctx serves. Both results are empty unless that call is view-only and concerns the
// same kind of object as the intended method. An intent therefore cannot disguise a write.
func Intent(ctx context.Context, lookup Rule) (method, permission string) {
	named := metadata.ValueFromIncomingContext(ctx, intentKey)
	if len(named) == 0 || lookup.Write || !isViewOnly(lookup.Permission) {
		return "", ""
	}
	_, kind, _ := strings.Cut(lookup.Permission, " ")
	if rule, _ := Lookup(named[0]); strings.HasSuffix(rule.Permission, " "+kind) {
		return named[0], rule.Permission
	}
	return "", ""
}
