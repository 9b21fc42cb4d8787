package rest

import (
	"context"
	"log/slog"
	"net/http"
	"runtime/debug"
	"time"

	"github.com/moby/moby/api/types/common"
)

const (
	// callTimeout limits a non-streaming call. It allows for the 30 s that a call waits for a leader.
	callTimeout = time.Minute
	// transferTimeout limits reading a JSON body and writing a non-streaming response.
	transferTimeout = 30 * time.Second
)

// Handler dispatches requests to its routes.
type Handler struct {
	Routes []Route
	Log    *slog.Logger
}

// ServeHTTP implements http.Handler.
func (h Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Api-Version", MaxVersion.String())
	w.Header().Set("Docker-Experimental", "false")
	w.Header().Set("Ostype", "linux") // the daemon's OS, even if a client on another OS serves the API
	w.Header().Set("Server", "muster")
	c := &Call{Request: r, w: w}
	err := h.dispatch(r.Context(), c)
	if err != nil && r.Context().Err() == nil {
		h.Log.DebugContext(r.Context(), "call failed", "method", r.Method, "path", r.URL.Path, "err", err)
	}
	switch {
	case c.finish != nil:
		c.finish(err)
	case err != nil && predatesJSONErrors(r.URL.Path):
		http.Error(w, ErrorOf(err).Message, ErrorOf(err).Status)
	case err != nil:
		e := ErrorOf(err)
		_ = c.JSON(e.Status, common.ErrorResponse{Message: e.Message}) // fails only if the client is gone
	}
}

func (h Handler) dispatch(ctx context.Context, c *Call) (err error) {
	r := c.Request
	defer func() {
		// Recover here. The HTTP server would bury the panic among its logs of failed handshakes, and
		// leave a hijacked connection open.
		if p := recover(); p != nil {
			h.Log.ErrorContext(ctx, "handler panicked", "method", r.Method, "path", r.URL.Path, "panic", p, "stack", string(debug.Stack()))
			err = Errorf(http.StatusInternalServerError, "internal error: see the daemon's log")
		}
	}()
	if c.Version, err = versionOf(r.URL.Path); err != nil {
		return err
	}
	if r.Method == http.MethodOptions { // as in Docker, the response grants no cross-origin access
		return c.Status(http.StatusOK)
	}
	route, name, err := Find(h.Routes, r.Method, r.URL.Path)
	if err != nil {
		return err
	}
	if route.Handle == nil {
		return Unsupportedf("%s is not supported: %s", route.Pattern, route.Refusal)
	}
	if err := c.parseTarget(name); err != nil {
		return err
	}
	if !route.Stream {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, callTimeout)
		defer cancel()
	}
	return route.Handle(ctx, c)
}
