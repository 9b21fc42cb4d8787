package rest

import (
	"context"
	"net"
	"sync"
)

// connectionKey is the context key of a connection's set of marks.
type connectionKey struct{}

// WithConnection is the ConnContext of a server whose handlers use [Call.IsRepeated].
func WithConnection(ctx context.Context, _ net.Conn) context.Context {
	return context.WithValue(ctx, connectionKey{}, new(sync.Map))
}

// IsRepeated reports whether an earlier request on the same connection has called it with the same mark.
func (c *Call) IsRepeated(mark string) bool {
	marks, ok := c.Request.Context().Value(connectionKey{}).(*sync.Map)
	if !ok {
		return false
	}
	_, isRepeated := marks.LoadOrStore(mark, true)
	return isRepeated
}
