package call

import (
	"context"
	"strings"

	"google.golang.org/grpc/metadata"
)

// intentKey is the metadata key for the name of the intended method. The client plans to call that method after the
// current lookup.
const intentKey = "muster-intent"

// Intend returns a context that marks its lookups as preparation for another call. The method argument is the
// full name of that call's method. If a lookup is denied, the error names the role that the intended method
// requires, and the audit log records an attempt to call that method. An intent never affects whether a call is
// allowed. If ctx already has an intent, that intent remains.
func Intend(ctx context.Context, method string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, intentKey, method)
}

// Intent returns the method that the caller passed to [Intend], and the permission that this method requires. The
// "lookup" argument is the rule of the current call, and ctx is that call's context. Both results are empty unless
// the current call is view-only and concerns the same kind of object as the intended method. A caller therefore
// cannot use an intent to disguise a write as another call.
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
